"""The RBAC check reads the audit log of the API server."""

import json

from tests.permissions import ACCOUNT, Right, asked


def test_only_requests_with_an_authorization_decision_count(tmp_path):
    user = {"username": f"system:serviceaccount:cinderbank-system:{ACCOUNT}"}
    request = {"user": user, "verb": "get", "objectRef": {"resource": "pods"}}
    decided = [{"annotations": {"authorization.k8s.io/decision": each}} for each in ("allow", "forbid")]
    events = [request | each for each in ({}, {"annotations": {}}, *decided)]
    (tmp_path / "audit.log").write_text("\n".join(map(json.dumps, events)))
    assert list(asked(tmp_path)) == [(Right("", "pods", "get"), True), (Right("", "pods", "get"), False)]
