"""Which site names the annotation of a Namespace must have to suspend it."""

from cinderbank.api.suspension import sites_of
from tests.tables import for_each_row

S3 = {"endpoint": "https://s3.example.org", "bucket": "backups", "credentialsSecretRef": {"name": "bank"}}


def bank(site, **spec):
    return {"spec": {"site": site, "s3": S3, **spec}}


def parent(site, tier="gold", home="cinderbank-system", **changes):
    spec = {
        "bank": bank(site, **changes)["spec"],
        "cloudCredentialsRef": {"secretName": "openstack", "cloudName": "openstack"},
        "namespaceSelector": {"matchLabels": {"tier": tier}},
    }
    return {"spec": spec, "status": {"secretsNamespace": home}}


SITES = {
    "no bank": ([], [], set()),
    "each writable bank": ([], [bank("a"), bank("b")], {"a", "b"}),
    "not the read-only bank of a lost site": ([], [bank("a", accessMode="ReadOnly"), bank("b")], {"b"}),
    "not a point-in-time view": ([], [bank("a", at="2026-01-01T00:00:00Z")], set()),
    "the cluster's, even if the team has deleted its bank": ([parent("a")], [], {"a"}),
    "not a team's own or forged bank": ([parent("a")], [bank("b"), bank("c", clusterBank="cluster")], {"a"}),
    "its own, if the namespace is not selected": ([parent("a", tier="iron")], [bank("b")], {"b"}),
    "its own, in the operator's namespace": ([parent("a", home="shop")], [bank("b")], {"b"}),
    "its own, beside a read-only cluster bank": ([parent("a", accessMode="ReadOnly")], [bank("b")], {"b"}),
    "its own, beside an invalid cluster bank": ([{"spec": {}}], [bank("b")], {"b"}),
}


@for_each_row(SITES)
def test_the_names_of_this_site(parents, banks, expected):
    assert sites_of({"metadata": {"name": "shop", "labels": {"tier": "gold"}}}, parents, banks) == expected
