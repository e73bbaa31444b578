"""A cluster fails over, moves back in two steps, and fails over again, by the commands of the manual. On real nodes.

Both operators are the chart's Pods, and share an encrypted and locked ClusterBackupBank. A has the Ceph transport, and B
only Glance. A site is lost when its operator stops; its applications keep running.
"""

import re
import shutil
from contextlib import ExitStack
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

import pytest

from cinderbank.restore.pvc_state import ORDER_LABEL
from tests.e2e.test_cluster_bank import bucket, unique  # noqa: F401  a fixture
from tests.e2e.test_failback import (
    LIST_RETAINED,
    MOVE,
    PLAN,
    START_TARGET,
    STOP_SOURCE,
    STOP_TARGET,
    forced_move,
    kubeconfig_of,
    move_variables,
)
from tests.e2e.test_pvcs import STORAGE_CLASS, bound
from tests.environment.openstack import ceph
from tests.fixtures import image, runbook
from tests.fixtures.ceph import cluster_entry
from tests.fixtures.cluster_bank import CREATE, administrator, limited_to
from tests.fixtures.namespace import condition, secret
from tests.fixtures.person import Person
from tests.fixtures.site import OPERATOR_NAMESPACE
from tests.fixtures.teams import LIMIT_SECONDS, NEVER, PROTECTED, Teams, pvc_of

pytestmark = [pytest.mark.nightly, pytest.mark.timeout(5400), pytest.mark.alone, pytest.mark.pods]

TEAMS = ("shop", "blog", "wiki")
SHOP = ("hooked", "unlabelled")
REST = ("block", "created", "pages")
ORIGINAL = (*SHOP, "block", "pages", "deleted")
LIVE = (*SHOP, *REST)
PENDING = "NoBackupYet"
SUSPENDED = "NamespaceSuspended"
MAY_SYNC = "The sync may begin"


@dataclass
class MoveSites:
    a: Teams
    b: Teams
    person: Person
    """Has the contexts a and b. The current one is b."""
    written: dict[str, str] = field(default_factory=dict)
    """The digest of the data that each PVC must have at its live site."""

    def follow(self, block, team="shop", *, to="a", code=0):
        variables = {"KUBECONFIG": str(self.person.kubeconfig), "NAMESPACE": self.b.homes[team].name}
        return " ".join(self.b.admin.runs(block, code=code, **variables, **move_variables(to)).split())

    def assert_data(self, teams, pvcs):
        assert teams.read(*pvcs) == {pvc: self.written[pvc] for pvc in pvcs}


@pytest.fixture
def sites(stage, shared_nodes, bucket, tmp_path):  # noqa: F811
    names = unique(*TEAMS)
    system = stage.site("a").namespace(OPERATOR_NAMESPACE)
    system.apply(system.body, secret("ceph-main", ceph.client_files(stage.test_env, "a")))
    ceph_cluster = cluster_entry(stage.site("a"), "main", system.name) | {"secretName": "ceph-main"}
    values = {"a": {"hooks": True, "ceph": {"clusters": [ceph_cluster]}}, "b": {"hooks": True}}
    variables = bucket | runbook.SITES
    teams = {}
    people = {}
    with ExitStack() as at_end:
        at_end.callback(system.delete, "secret", "ceph-main")
        for letter in "ab":
            site = stage.site(letter)
            admin = at_end.enter_context(administrator(site, tmp_path / letter, names, values[letter], **variables))
            admin.home.apply(STORAGE_CLASS)
            homes = dict(zip(TEAMS, map(site.namespace, names), strict=True))
            teams[letter] = Teams(site, admin, homes, image.push(stage.test_env))
            people[letter] = Person(site, admin.home, tmp_path / f"person-{letter}")
        at_end.callback(teams["a"].start_operator)  # it must remove its finalizers
        people["b"].kubeconfig.write_text(kubeconfig_of(**people))
        yield MoveSites(teams["a"], teams["b"], people["b"])


def test_a_cluster_fails_over_moves_back_and_fails_over_again(sites):
    protect_a(sites)
    fail_over(sites)
    bring_a_back_with_outdated_data(sites)
    move_the_shop(sites)
    run_the_schedules(sites, live_at_a=SHOP, live_at_b=REST)
    move_the_rest(sites)
    run_the_schedules(sites, live_at_a=LIVE, live_at_b=())
    fail_over_again(sites)


def create_bank(teams, init):
    """The test decides when runs are due."""
    names = [each.name for each in teams.homes.values()]
    teams.admin.runs(f"{limited_to(init, names)} --set 'policy.schedule={NEVER}' --set policy.jitter=")


def protect(teams, pvcs):
    """New volumes count as protected only after a run at this site."""
    teams.expect_verdicts({PENDING: pvcs}, protected="Unknown")
    teams.back_up(*pvcs)
    teams.expect_verdicts({PROTECTED: pvcs}, protected="True")


def protect_a(sites):
    create_bank(sites.a, CREATE)
    sites.a.deploy(*ORIGINAL)
    sites.written = sites.a.write(*ORIGINAL)
    protect(sites.a, ORIGINAL)
    assert all(each["status"]["encryption"] for each in sites.a.items("bank"))


def fail_over(sites):
    b = sites.b
    sites.a.stop_operator()
    shutil.copy(sites.a.admin.folder / "bank.key", b.admin.folder)
    create_bank(b, runbook.OPEN_CLUSTER_BANK)
    assert MAY_SYNC in sites.follow(runbook.RESTORE_CLUSTER)
    b.deploy(*ORIGINAL, "created")
    sites.assert_data(b, ORIGINAL)
    sites.written = b.write(*ORIGINAL, "created")
    protect(b, (*ORIGINAL, "created"))
    b.remove("deleted")


def bring_a_back_with_outdated_data(sites):
    """The default policy of the shop makes one more run before anybody suspends it."""
    a = sites.a
    a.write("unlabelled")
    earlier = a.uids("vbk")
    a.homes["shop"].patch("vbp", "cluster", {"spec": {"trigger": "missed during the outage"}})
    a.start_operator()
    a.expect_backups(earlier, ["unlabelled"])
    for teams in (a, sites.b):
        teams.expect_diverged("unlabelled")
    sites.b.expect_verdicts({PROTECTED: LIVE}, protected="True")

    suspend, scale_down = STOP_TARGET.splitlines()
    for team in TEAMS:
        sites.follow(suspend, team)
    a.expect_verdicts({"SuspendedInUse": ORIGINAL}, protected="False")
    for team in TEAMS:
        sites.follow(scale_down, team)


def move_the_shop(sites):
    a = sites.a
    old_volumes = a.volumes(*SHOP)
    earlier = a.uids("vbk")
    move = forced_move(sites.follow(PLAN, code=1), a.homes["shop"].name, ["unlabelled"])
    refusal = sites.follow(move, code=1)
    assert "ClaimInUse" in refusal and "statefulset/hooked, statefulset/unlabelled" in refusal
    sites.written |= sites.b.write(*SHOP)
    sites.follow(STOP_SOURCE)
    assert "the direction may be wrong" in sites.follow(MOVE, to="b", code=1)

    sites.follow(move)
    a.expect_backups(earlier, SHOP, hooks=False)
    assert a.volume_digests(*SHOP) == sites.b.volume_digests(*SHOP)
    assert {each["status"].get("deltaFrom") for each in a.items("vrs", "-l", ORDER_LABEL)} == {*old_volumes.values()}
    assert {*old_volumes.values()} <= {*sites.follow(LIST_RETAINED).split()}
    sites.follow(START_TARGET)
    sites.assert_data(a, SHOP)


def run_the_schedules(sites, live_at_a, live_at_b):
    """All policies of both sites are due in the same minute. Each site must back up only what runs there."""
    both = ((sites.a, live_at_a), (sites.b, live_at_b))
    earlier = sites.a.uids("vbk") | sites.b.uids("vbk")
    for teams, live in both:
        sites.written |= teams.write(*live)
    due_at = datetime.now(UTC) + timedelta(seconds=80)  # its minute begins in at least 20 seconds
    for teams, _ in both:
        teams.schedule_run(due_at)
    for teams, live in both:
        teams.expect_backups(earlier, live)
    for teams, live in both:
        others = {each["metadata"]["name"] for each in teams.items("pvc")}.difference(live)
        teams.expect_verdicts({PROTECTED: live, SUSPENDED: others}, protected="True" if live else "Unknown")
        teams.expect_no_problem()


def move_the_rest(sites):
    """The command for all namespaces is killed and repeated, while the shop runs at A."""
    a = sites.a
    b = sites.b
    scope = all_namespaces(b)
    plan, move = (each.replace('-n "$NAMESPACE"', " ".join(scope)) for each in (PLAN, MOVE))
    staying = a.volumes(*SHOP, "deleted")
    earlier = a.uids("vbk") | b.uids("vbk")
    assert f"{a.homes['wiki'].name}/deleted" in sites.follow(plan)
    sites.written |= b.write(*REST)
    for team in ("blog", "wiki"):
        sites.follow(STOP_SOURCE, team)

    with a.homes["blog"].watched("vrs", f"--selector={ORDER_LABEL}") as restores:
        with sites.person.running("move", "--from=b", "--to=a", *scope, "--yes") as killed:
            restores.get(timeout=LIMIT_SECONDS)
        assert killed.process.returncode == -9
    problems = [f'cinderbank get --problems --context {letter} -n "$NAMESPACE"' for letter in "ab"]
    for command in problems:
        assert "`cinderbank move --from=b --to=a --all-namespaces" in sites.follow(command, "blog")
    sites.follow(move)
    for command in problems:
        assert "has not finished" not in sites.follow(command, "blog")
    b.expect_backups(earlier, REST)  # the second command has reused the final runs
    first_run = a.expect_backups(earlier, ("block", "pages", "deleted"))
    assert a.volumes(*staying) == staying
    a.homes["blog"].apply(pvc_of("created"))
    bound(a.homes["blog"], "created")
    assert a.volume_digests(*REST) == b.volume_digests(*REST)

    remove_the_outdated_pvc(sites, first_run["deleted"])
    a.deploy("created")
    for team in ("blog", "wiki"):
        sites.follow(START_TARGET, team)
    sites.assert_data(a, LIVE)
    a.expect_verdicts({PROTECTED: (*SHOP, "block", "pages"), PENDING: ["created"]}, protected="Unknown")

    before = [each.uids("vbk,vrs,pvc,pod") for each in (a, b)]
    assert "already moved" in sites.follow(move)
    assert [each.uids("vbk,vrs,pvc,pod") for each in (a, b)] == before


def all_namespaces(teams):
    """The options for the whole cluster, without the namespaces in which other tests have left PVCs."""
    found = {each["metadata"]["namespace"] for each in teams.admin.home.items("pvc", "--all-namespaces")}
    foreign = found.difference(each.name for each in teams.homes.values())
    return ["--all-namespaces", *(f"--exclude-namespace={each}" for each in sorted(foreign))]


def remove_the_outdated_pvc(sites, backup_id):
    """A's first run has backed up the PVC that was deleted at B, with its data from before the failover."""
    sites.a.expect_diverged("deleted")
    sites.a.remove("deleted")
    sites.follow(f'cinderbank delete {backup_id} --context "$TO" -n "$NAMESPACE" --yes', "wiki")


def fail_over_again(sites):
    """B still has its PVCs, which lack what A has written since the moves."""
    b = sites.b
    sites.a.stop_operator()
    outdated = b.volumes(*LIVE)
    refusal = sites.follow(runbook.RESTORE_CLUSTER, code=1)
    assert MAY_SYNC not in refusal and b.volumes(*LIVE) == outdated
    for rollback in sorted({*re.findall(r"`(cinderbank rollback [^`]+)`", refusal)}):
        sites.follow(f"{rollback} --delta --yes")
    assert MAY_SYNC in sites.follow(runbook.RESTORE_CLUSTER)
    earlier = b.uids("vbk")
    sites.follow("cinderbank resume --all-namespaces")
    b.expect_backups(earlier, LIVE, hooks=False)  # the runs that the rollbacks have asked for
    for team in TEAMS:
        sites.follow(START_TARGET, team, to="b")
    sites.assert_data(b, LIVE)
    b.back_up(*LIVE)
    b.expect_verdicts({PROTECTED: LIVE}, protected="True")
    # The run after the rollback had no Pod for its hooks. The policy reports the next one a moment after its backups.
    b.home_of("hooked").wait(
        "vbp", "db", lambda it: condition(it, "Consistent")["status"] == "True", seconds=LIMIT_SECONDS
    )
    b.expect_no_problem()
