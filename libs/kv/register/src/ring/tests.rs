//! Documents, adoption, the rules for nodes, and the copy of one key.
