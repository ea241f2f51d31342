"""Transfers the range of a key to another region, with a client that is generated from the OpenAPI document.

    openapi-python-client generate --path proto/openapi.json --meta none --output-path meridian_api
    PYTHONPATH=. python examples/admin-api/transfer.py https://127.0.0.1:27020 CERTIFICATE_FOLDER shop a eu-west
"""

import ssl
import sys
import uuid

from meridian_api import Client
from meridian_api.api.operation import get_operation, transfer_range
from meridian_api.models import TransferRangeRequest


def answer(response):
    if response.status_code >= 400:
        sys.exit(f"{response.status_code}: {response.content.decode()}")
    return response.parsed


url, folder, keyspace, key, target = sys.argv[1:]
tls = ssl.create_default_context(cafile=f"{folder}/ca.crt")
tls.load_cert_chain(f"{folder}/tls.crt", f"{folder}/tls.key")

with Client(base_url=url, verify_ssl=tls, timeout=60) as client:
    body = TransferRangeRequest(key=key, target=target)
    plan = answer(transfer_range.sync_detailed(keyspace, client=client, body=body, validate_only=True)).plan
    if plan.obstacles:
        sys.exit(f"not possible now: {'; '.join(plan.obstacles)}")
    print(f"plan: {plan.range_.owner} -> {plan.target}")

    name = f"transfer-{uuid.uuid4()}"
    operation = answer(transfer_range.sync_detailed(keyspace, client=client, body=body, idempotency_key=name)).operation
    while not operation.ended:
        operation = answer(get_operation.sync_detailed(name, client=client, wait_ms=30_000)).operation
    print(f"transfer: {operation.phase}")
    sys.exit(0 if operation.phase == "done" else operation.note)
