"""Sends valid, extreme and random requests for each operation of openapi.json. Only host.sh may run this program.

It fails for each status 500, and for each response that the document does not describe.
"""

import argparse
import json
import random
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import hypothesis
import requests
import schemathesis
from schemathesis import APIOperation, Case, GenerationMode
from schemathesis.errors import FailureGroup
from schemathesis.specs.openapi import checks

import extremes
import objects

DOCUMENT = json.loads(Path("/opt/openapi.json").read_text())
SCHEMAS = DOCUMENT["components"]["schemas"]
JSON = "application/json"
CHECKS = [checks.content_type_conformance, checks.response_headers_conformance, checks.response_schema_conformance]

# Middleware rejects most values of these parameters before the handler runs, so only one path varies them.
COMMON_PARAMETERS = {"Idempotency-Key", "If-Match", "max-stale", "project", "target", "with-access-entitlements"}
PATH_WITH_COMMON_PARAMETERS = "/1.0/storage-pools/{name}/volumes/{type}/{volume}"

# The effects of these requests are not reverted.
LAST = ["POST /1.0/cluster/members/{name}", "DELETE /1.0/cluster/members/{name}", "PUT /1.0/cluster"]


class Trial:
    """The requests for one operation, and their results."""

    def __init__(self, operation: APIOperation) -> None:
        self.operation = operation
        self.id = operation.definition.raw["operationId"]
        self.example = objects.Example(operation.method.upper(), operation.path, self.id)
        self.sent = 0
        self.succeeded = 0
        self.failures: set[str] = set()

        content = operation.definition.raw.get("requestBody", {}).get("content", {})
        self.schema = content.get(JSON, {}).get("schema")
        self.valid: dict[str, Any] = {"path_parameters": self.example.path_parameters, "query": self.example.query}
        if self.schema:
            self.valid |= {"media_type": JSON, "body": self.example.body}
        elif content:
            self.valid |= {"media_type": next(iter(content)), "body": b"text"}

    def run(self, seed: int, examples: int) -> None:
        self.send_with({})
        if any(parameter.name == "recursion" for parameter in self.operation.query):
            for depth in (1, 2):
                self.send_with({"query": {"recursion": depth}})

        changes = list(self.extreme_changes())

        # Each run of restic takes a second of CPU time.
        if self.operation.path.startswith("/1.0/backup-targets"):
            examples = max(1, examples // 10)
            changes = random.Random(seed).sample(changes, min(len(changes), examples * 10))

        for change in changes:
            self.send_with(change)

        for mode in GenerationMode:
            for case in generate(self.operation, mode, seed, examples):
                case.path_parameters = self.example.path_parameters
                self.send(case)

    def extreme_changes(self) -> Iterator[dict[str, Any]]:
        for text in filter(None, extremes.TEXTS):
            for name, valid in list(self.example.path_parameters.items())[-1:]:
                yield {"path_parameters": self.example.path_parameters | {name: valid + quote(text, safe="")}}
            for parameter in self.operation.query:
                yield {"query": self.example.query | {parameter.name: text}}

        if self.schema:
            yield from ({"body": body} for body in extremes.variants(self.schema, self.example.body, SCHEMAS))

        if kind := objects.EXAMPLES["keys"].get(self.id):
            for config in extremes.configurations(objects.keys(kind)):
                yield {"body": self.example.body | {"config": config}}

        if self.id == "patch_instances_name":
            for kind, device in objects.EXAMPLES["devices"].items():
                for config in extremes.configurations(objects.keys(kind)):
                    yield {"body": {"devices": {"added": device | config}}}

    def send_with(self, change: dict[str, Any]) -> None:
        self.send(self.operation.Case(**self.valid | change))

    def send(self, case: Case) -> None:
        # Most other timeouts would wait for as long as the operation runs.
        if "timeout" in self.example.query:
            case.query = self.example.query

        # A followed log only ends when its instance is stopped.
        if self.id == "get_instances_name_console":
            objects.set_running("follow" not in (case.query or {}))

        self.sent += 1
        try:
            response = case.call(objects.URL, objects.session, timeout=objects.TIMEOUT_SECONDS)
            case.validate_response(response, checks=CHECKS)
        except FailureGroup as group:
            self.fail(case, str(group.exceptions[0]))
        except requests.RequestException as error:
            self.fail(case, str(error))
            return

        if response.status_code == 500:
            self.fail(case, "status 500: " + (response.json()["error"] if response.content else ""))
        if response.status_code == 202:
            objects.finish(response.json())
        if response.status_code < 300:
            self.succeeded += 1
            if self.example.method not in ("GET", "HEAD") and self.operation.label not in LAST:
                self.example.restore()

    def fail(self, case: Case, reason: str) -> None:
        if reason not in self.failures:
            print(f"FAILED {self.operation.label}: {shorten(reason)}\n    {shorten(repr(case))}")
        self.failures.add(reason)


def shorten(text: str) -> str:
    """Returns a printable text without long repetitions."""
    return repr(re.sub(r"(.{1,7}?)\1{20,}", r"\1\1…", text))[1:-1][:600]


def generate(operation: APIOperation, mode: GenerationMode, seed: int, examples: int) -> list[Case]:
    """Returns random requests that follow the document, or violate it."""
    cases: list[Case] = []

    @hypothesis.seed(seed)
    @hypothesis.settings(max_examples=examples, deadline=None, suppress_health_check=list(hypothesis.HealthCheck))
    @hypothesis.given(operation.as_strategy(mode))
    def collect(case: Case) -> None:
        cases.append(case)

    has_json = any(body.media_type == JSON for body in operation.body)
    if has_json or (mode == GenerationMode.POSITIVE and (operation.query or operation.headers)):
        collect()
    return cases


def load() -> list[APIOperation]:
    """Returns the operations in the order of their trials."""
    # The document allows the fields of later releases, but this release must not send any.
    for schema in SCHEMAS.values():
        if "properties" in schema:
            schema["additionalProperties"] = False

    common = [{"$ref": f"#/components/parameters/{name}"} for name in COMMON_PARAMETERS]
    for path, methods in DOCUMENT["paths"].items():
        for operation in methods.values():
            operation["security"] = []
            if path != PATH_WITH_COMMON_PARAMETERS:
                operation["parameters"] = [one for one in operation["parameters"] if one not in common]

    api = schemathesis.openapi.from_dict(DOCUMENT)
    api.config.update(base_url=objects.URL)
    operations = [result.ok() for result in api.get_all_operations()]
    return sorted(operations, key=lambda one: (LAST.index(one.label) if one.label in LAST else -1, one.method == "delete"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--examples", type=int, default=10, help="random requests of each kind for each operation")
    parser.add_argument("--only", default="", help="a regular expression for 'METHOD PATH'")
    options = parser.parse_args()

    objects.create()
    trials = []
    for operation in load():
        if re.search(options.only, operation.label):
            trial = Trial(operation)
            trial.run(options.seed, options.examples)
            trials.append(trial)
            print(f"{operation.label}: {trial.sent} requests, {trial.succeeded} accepted")

    failed = sum(bool(trial.failures) for trial in trials)
    rejected = sum(not trial.succeeded for trial in trials)
    print(f"{sum(trial.sent for trial in trials)} requests for {len(trials)} operations.")
    print(f"{failed} operations failed, and {rejected} accepted no request.")
    sys.exit(1 if failed or not trials else 0)


if __name__ == "__main__":
    main()
