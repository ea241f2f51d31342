-- meridian: shared
CREATE TABLE refund_reasons (code text PRIMARY KEY);
INSERT INTO refund_reasons VALUES ('damaged'), ('late');

CREATE TABLE refunds (
  tenant_id bigint NOT NULL,
  id bigint GENERATED ALWAYS AS IDENTITY,
  payment bigint NOT NULL,
  reason text NOT NULL REFERENCES refund_reasons,
  PRIMARY KEY (tenant_id, id),
  FOREIGN KEY (tenant_id, payment) REFERENCES payments
);
