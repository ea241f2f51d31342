"""Gives each request a reason of its own, by which the audit log tells what it changed, and notes each refusal."""

import json

import schemathesis


@schemathesis.hook
def before_call(context, case, kwargs):
    if "meridian-reason" not in map(str.lower, case.headers or {}):
        case.headers = {**(case.headers or {}), "Meridian-Reason": f"case {case.id}."}


@schemathesis.hook
def after_call(context, case, response):
    is_problem = response.headers.get("content-type") == ["application/problem+json"]
    answer = {"call": case.operation.label, "reason": f"case {case.id}.", "status": response.status_code}
    with open("answers.jsonl", "a") as answers:
        print(json.dumps({**(response.json() if is_problem else {}), **answer}), file=answers)
