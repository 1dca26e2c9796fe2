//! The city in the KV: stored in chunks, switched by one CAS, and followed by every program.
