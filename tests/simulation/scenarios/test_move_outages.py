"""Scenarios of `cinderbank move` while a service is down. They begin as those of test_move.py."""

import random
from functools import partial

import pytest

from cinderbank.errors import KubeAuthRefused
from cinderbank.kube.paths import pvc_path
from tests.simulation.scenarios import test_move
from tests.simulation.scenarios.test_move import ALL, TEAM, _has_moved, _reserve_at_a
from tests.simulation.support.clock import HOUR, MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.outages import SERVICES, api_server_is_down, cinder_is_down, random_seconds, store_is_down

pytestmark = pytest.mark.timeout(1800)

prepare = test_move.prepare


def _has_final_backups(sites):
    return {each["status"].get("phase") for each in sites.b.final_backups()} == {"Completed"}


def _is_moved_once(sites, *namespaces):
    _has_moved(sites, *namespaces)
    assert len(sites.b.final_backups()) == len(sites.a.restores()) == 2 * len(namespaces)


@pytest.mark.sweep
def test_a_short_outage_of_cinder_after_the_final_backup_is_waited_out(sites):
    sites.when(lambda: _has_final_backups(sites), lambda: cinder_is_down(sites.a, 20))
    assert sites.runs(TEAM).text.count("for the end of an outage: Cinder answers 503") == 1
    _is_moved_once(sites, "team")


@pytest.mark.nightly
def test_a_long_outage_interrupts_and_the_repeat_continues(sites):
    a, b = sites.a, sites.b

    def check(moment, service, site):
        sites.when(moment, lambda: service(site, 25 * MINUTE))
        began = sites.clock.seconds
        sites.runs(TEAM, "is unfinished", code=75)
        assert 15 * MINUTE <= sites.clock.seconds - began < 20 * MINUTE and b.is_suspended("team")
        sites.runs(TEAM)
        _is_moved_once(sites, "team")

    for case in (
        (b.final_backups, cinder_is_down, b),
        (b.final_backups, api_server_is_down, b),
        (lambda: _has_final_backups(sites), store_is_down, a),
        (a.restores, cinder_is_down, a),
    ):
        in_fork(partial(check, *case))


@pytest.mark.sweep
def test_each_of_two_outages_in_a_row_is_waited_out(sites):
    def begin():
        cinder_is_down(sites.a, 9 * MINUTE)
        nearly_over = sites.clock.seconds + 9 * MINUTE - 10
        sites.when(lambda: sites.clock.seconds > nearly_over, lambda: store_is_down(sites.a, 9 * MINUTE))

    sites.when(sites.a.restores, begin)
    sites.runs(TEAM)
    _is_moved_once(sites, "team")


@pytest.mark.sweep
def test_an_outage_while_a_reserved_volume_is_bound_is_waited_out(sites):
    a = sites.a
    a.exact_seconds = HOUR
    _reserve_at_a(sites)
    sites.when(lambda: a.kube.get(pvc_path("shop", "new")), lambda: cinder_is_down(a, 400))
    sites.runs("move --from a --to b -n shop --yes", "for the end of an outage", "Moved 2 PVCs")


@pytest.mark.sweep
def test_the_timeout_ends_the_wait_for_an_outage(sites):
    sites.when(sites.b.final_backups, lambda: api_server_is_down(sites.a, HOUR))
    began = sites.clock.seconds
    sites.runs(f"{TEAM} --timeout 2m", "is unfinished", code=75)
    assert sites.clock.seconds - began < 3 * MINUTE


def test_refused_credentials_interrupt_a_move(sites):
    def refuse(letter, verb, path):
        if letter == "a" and sites.b.final_backups():
            raise KubeAuthRefused("Unauthorized", status_code=401)

    sites.before_request = refuse
    sites.runs(TEAM, "KubernetesCredentialsRefused", "is unfinished", code=75)
    assert sites.b.is_suspended("team")
    sites.before_request = lambda *_: None
    sites.runs(TEAM)
    _is_moved_once(sites, "team")


def test_a_write_during_an_outage_is_noticed_at_its_end(sites):
    b = sites.b
    b.jobs["transfer"].seconds_of = lambda request: HOUR

    def write_unseen():
        api_server_is_down(b, MINUTE)
        b.write("while nobody could look")

    sites.when(lambda: b.jobs["transfer"].running, write_unseen)
    sites.runs(f"{TEAM} --timeout 10m", "may have been attached", code=1)
    assert not b.is_suspended("team") and not sites.a.restores()


@pytest.mark.sweep
def test_the_rate_of_a_waiting_move_does_not_grow_with_the_namespaces(sites):
    def requests_in_the_last_minute(more):
        for number in range(more):
            sites.b.add_pvc(f"web-{number}", "data", "pages")
        sites.run(MINUTE)
        sites.b.jobs["transfer"].seconds_of = lambda request: HOUR
        times = []
        sites.before_request = lambda *_: times.append(sites.clock.seconds)
        sites.runs(f"{ALL} --timeout 2m", code=75)
        return sum(each > sites.clock.seconds - MINUTE for each in times)

    few, many = (in_fork(partial(requests_in_the_last_minute, more)) for more in (0, 4))
    assert 0 < many <= few <= 5 * MINUTE


def _down_at_random_requests(sites, seeds):
    requests = in_fork(lambda: sites.runs(ALL) and len(sites.requests))

    def check(seed):
        rng = random.Random(seed)
        service, site = SERVICES[seed % len(SERVICES)], rng.choice([sites.a, sites.b])
        request, seconds = rng.randrange(requests), random_seconds(rng)
        sites.when(lambda: len(sites.requests) >= request, lambda: service(site, seconds))
        done = sites.command(ALL)
        assert done.code == 0, f"seed {seed}: {service.__name__} at {site.name}, {request}, {seconds} s: {done.text}"
        sites.run(seconds + 7 * MINUTE * (seconds > MINUTE))
        _is_moved_once(sites, "shop", "team")

    for seed in seeds:
        in_fork(partial(check, seed))


@pytest.mark.sweep
def test_each_service_is_down_at_a_random_request(sites):
    _down_at_random_requests(sites, range(4))


@pytest.mark.nightly
def test_many_outages_at_random_requests(sites):
    _down_at_random_requests(sites, range(4, 64))
