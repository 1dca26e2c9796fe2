-- The warning that an effect may remain, for lists. It names only steps, so it is not encrypted.
ALTER TABLE workflows ADD COLUMN warning TEXT;
