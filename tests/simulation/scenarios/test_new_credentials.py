"""Scenarios in which a backup has waited for long, and continues within a minute of new credentials."""

import pytest

from cinderbank.errors import AuthRefused
from cinderbank.kube.paths import object_path, secret_path
from tests.simulation.scenarios.test_read_only_banks_and_hung_volumes import BACKUP, ShopWithManualRuns
from tests.simulation.support.clock import HOUR, MINUTE


def prepare(clock, folder):
    shop = ShopWithManualRuns(clock, folder)
    shop.site.exact_seconds = HOUR
    shop.site.run(2 * HOUR)  # Secrets that stay unchanged are read less and less often
    return shop


def _status(shop):
    return shop.kube.get(object_path(BACKUP, "team", "late"))["status"]


def _continues_after(shop, repair):
    shop.back_up("late")
    shop.site.run(42 * MINUTE)
    assert shop.cloud.snapshots_made == 0
    repair()
    shop.site.run(MINUTE + 5)
    assert shop.cloud.snapshots_made == 1, _status(shop)


def _without(shop, name):
    """Delete a Secret, and return the function that creates it again."""
    path = secret_path("team", name)
    secret = shop.kube.objects.pop(path)
    return lambda: shop.kube.put(path, {"metadata": {"name": name}, "data": secret["data"]})


def _refusing(shop, client, verb, secret, error):
    """Let `verb` fail. Return the function that stores credentials with which it works."""
    working = getattr(client, verb)

    def refuse(*_, **__):
        raise error

    def repair():
        setattr(client, verb, working)
        _without(shop, secret)()

    setattr(client, verb, refuse)
    return repair


@pytest.mark.sweep
def test_the_secret_of_the_cloud_is_back(shop):
    _continues_after(shop, _without(shop, "openstack"))


def test_the_secret_of_the_bank_is_back(shop):
    _continues_after(shop, _without(shop, "bank"))


def test_revoked_credentials_of_the_cloud_are_replaced(shop):
    cinder = shop.site.operator._context.clouds.clients["cinder"]
    refusal = AuthRefused("HTTP 401", retry_after_seconds=HOUR)
    _continues_after(shop, _refusing(shop, cinder, "create_snapshot", "openstack", refusal))


def test_revoked_credentials_of_the_bank_are_replaced(shop):
    refusal = AuthRefused("the store does not know this key", reason="BankCredentialsRefused")
    _continues_after(shop, _refusing(shop, shop.site.stores["cinderbank"], "_do", "bank", refusal))
