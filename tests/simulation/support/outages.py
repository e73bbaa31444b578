"""Makes a service of a simulated site fail for a time, for the operator and for commands."""

from functools import partial

from cinderbank.errors import Unavailable
from tests.fakes.cinder import FakeCinder
from tests.unit.openstack.cloud import Answer

CINDER_VERBS = [name for name in vars(FakeCinder) if not name.startswith("_")]


class _Until(dict):
    def __init__(self, is_down, errors):
        super().__init__(errors)
        self.is_down = is_down

    def __contains__(self, verb):
        return self.is_down() and super().__contains__(verb)


def _for(site, seconds):
    until = site.clock.seconds + seconds
    return lambda: site.clock.seconds < until


def _fail_requests_to_cloud(site, is_down, service):
    if api := getattr(site, "api", None):
        answer_to = api.answer_to
        api.answer_to = lambda it: Answer(503) if is_down() and service in it.path else answer_to(it)


def cinder_is_down(site, seconds):
    is_down = _for(site, seconds)
    error = partial(Unavailable, "Cinder answers 503", status_code=503)
    site.faults.lasting = _Until(is_down, dict.fromkeys(CINDER_VERBS, error))
    _fail_requests_to_cloud(site, is_down, "/volume")


def keystone_is_down(site, seconds):
    """Cinder cannot validate tokens either, and answers 503."""
    cinder_is_down(site, seconds)
    _fail_requests_to_cloud(site, _for(site, seconds), "/")


def store_is_down(site, seconds):
    error = partial(Unavailable, "the store does not answer", reason="BankUnavailable")
    for store in site.stores.values():
        store.faults.lasting = _Until(_for(site, seconds), {"store": error})


def api_server_is_down(site, seconds):
    """The operator can do nothing meanwhile."""
    is_down, until = _for(site, seconds), site.clock.seconds + seconds
    answer, work = site.kube.answer, site.operator.work

    def answer_if_up(*request):
        if is_down():
            raise Unavailable("etcd has no leader", status_code=503)
        return answer(*request)

    site.kube.answer = answer_if_up
    site.operator.work = lambda may_doze: until if is_down() else work(may_doze)


SERVICES = (cinder_is_down, keystone_is_down, store_is_down, api_server_is_down)


def random_seconds(rng):
    """From 3 seconds to 10 minutes, with both ends as likely as the rest."""
    return rng.choice([3, 600, 3 * 200 ** rng.random()])
