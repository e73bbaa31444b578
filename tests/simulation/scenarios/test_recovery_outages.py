"""The runbook's command while a service is down. Its site is that of test_recovery_of_all_namespaces.py."""

import random
from functools import partial

import pytest

from tests.simulation.scenarios import test_recovery_of_all_namespaces
from tests.simulation.scenarios.test_recovery_of_all_namespaces import COMMAND, DATA
from tests.simulation.support.clock import MINUTE
from tests.simulation.support.forks import in_fork
from tests.simulation.support.outages import SERVICES, api_server_is_down, cinder_is_down, random_seconds, store_is_down

pytestmark = pytest.mark.timeout(1800)

prepare = test_recovery_of_all_namespaces.prepare
RUNBOOK = ("--same-run", "--yes", "--wait")


def _when(site, holds, act):
    """Calls `act` once, before the first request at which `holds` is true. That gets the number of the request."""
    answer, requests = site.kube.answer, []

    def count(*request):
        requests.append(request)
        if not holds(len(requests) - 1):
            return answer(*request)
        site.kube.answer = answer
        act()
        return site.kube.answer(*request)

    site.kube.answer = count
    return requests


@pytest.mark.nightly
def test_a_long_outage_ends_with_75_and_the_repeat_continues(site):
    def check(moment, service):
        site.fail_over()
        _when(site, moment, lambda: service(site, 25 * MINUTE))
        began = site.clock.seconds
        assert "may begin" not in site.restore(*RUNBOOK, code=75).text
        assert 15 * MINUTE <= site.clock.seconds - began < 20 * MINUTE
        site.restore(*RUNBOOK, says=["The sync may begin"])
        assert site.restored() == [*DATA]

    for case in (
        (lambda _: True, cinder_is_down),
        (lambda _: site.restored(), cinder_is_down),
        (lambda _: site.restored(), api_server_is_down),
        (lambda _: True, store_is_down),
    ):
        in_fork(partial(check, *case))


def test_an_outage_at_the_first_request_is_waited_out(site):
    site.fail_over()
    api_server_is_down(site, 30)
    site.restore(*RUNBOOK, "--cluster-bank=cluster", says=["for the end of an outage", "The sync may begin"])


def _down_at_random_requests(site, seeds, words, before=lambda: None):
    def count_requests():
        site.fail_over()
        before()
        requests = _when(site, lambda _: False, None)
        assert site.command(*words, *RUNBOOK).code == 0
        return len(requests)

    requests = in_fork(count_requests)

    def check(seed):
        rng = random.Random(seed)
        service, request, seconds = SERVICES[seed % len(SERVICES)], rng.randrange(requests), random_seconds(rng)
        site.fail_over()
        before()
        _when(site, lambda number: number >= request, lambda: service(site, seconds))
        done = site.command(*words, *RUNBOOK)
        assert done.code == 0, f"seed {seed}: {service.__name__}, {request}, {seconds} s: {done.text}"
        site.run(seconds)
        wanted = {key: content for key, content in DATA.items() if words == COMMAND or key[0] in words}
        assert site.restored() == [*wanted]
        site.sync(wanted)

    for seed in seeds:
        in_fork(partial(check, seed))


@pytest.mark.sweep
def test_each_service_is_down_at_a_random_request(site):
    _down_at_random_requests(site, range(4), COMMAND)


@pytest.mark.nightly
def test_many_outages_at_random_requests(site):
    _down_at_random_requests(site, range(4, 52), COMMAND)


@pytest.mark.nightly
def test_many_outages_in_the_recovery_of_one_namespace(site):
    def create_namespace():
        site.add_namespace("team")
        site.run(2 * MINUTE)

    _down_at_random_requests(site, range(24), ("restore", "--all-pvcs", "-n", "team"), create_namespace)
