"""Runs `cinderbank ui` against a real API server, without a browser."""

from __future__ import annotations

import os

from tests.stage.cloud import until
from tests.stage.site import Site
from tests.ui import samples
from tests.ui.command import command, store, user


def test_it_follows_the_cluster_with_the_rights_of_the_user(site: Site) -> None:
    namespace = site.namespace(f"ui-{os.urandom(4).hex()}")
    namespace.create()
    first = store(site.cluster, namespace.name, samples.point("first", 2))
    with (
        command(kubeconfig := user(site.cluster, namespace.name, "cinderbank-view")) as reader,
        command(kubeconfig, "-n", "default") as stranger,
    ):

        def rows() -> list[dict[str, str]]:
            return reader.call("view", lists=["backups"])["lists"]["backups"]["rows"]

        until(lambda: [row["volume"] for row in rows()] == ["first"], 120, "the list")
        store(site.cluster, namespace.name, samples.point("second", 1))
        site.cluster.request("DELETE", first)
        until(lambda: [row["volume"] for row in rows()] == ["second"], 120, "the changes")

        assert reader.call("prepare", **rows()[0])["allowed"] is False
        assert "403" in reader.call("plan", backup=rows()[0], credentials="openstack")["error"]
        assert "show the plan first" in reader.call("start", restore="second")["error"]
        assert "request.lists" in reader.call("view", lists=["secrets"])["error"]

        until(lambda: not stranger.call("view", lists=[])["loading"], 120, "the refusals")
        refused = stranger.call("view", lists=[])
        assert not refused["complete"]
        assert "in namespace default" in refused["forbidden"][0]
    namespace.delete("namespace", namespace.name)
