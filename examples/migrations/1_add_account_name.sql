ALTER TABLE accounts ADD COLUMN name text NOT NULL DEFAULT '';
ALTER TABLE accounts ADD COLUMN nickname text;

CREATE INDEX payments_by_account ON payments (tenant_id, account);
