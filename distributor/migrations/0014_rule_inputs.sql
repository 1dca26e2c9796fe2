-- `rule_input`: if a rule's template has made the payload, that template and the fields that it read. It is stored like the payload.
ALTER TABLE distribution_payloads ADD COLUMN rule_input TEXT;
