"""A fake of Barbican."""

from collections.abc import Sequence

from cinderbank.errors import SourceGone
from cinderbank.ports.cloud import KeyManagerSecret
from tests.fakes.cloud import FakeCloud


class FakeKeyManager:
    def __init__(self, cloud: FakeCloud) -> None:
        self.cloud = cloud
        self._faults = cloud.faults

    def read_secret(self, secret_id: str) -> KeyManagerSecret:
        self._faults.read("read_secret")
        found = self.cloud.secrets.get(secret_id)
        if found is None:
            raise SourceGone(f"no secret {secret_id}", reason="EncryptionKeyNotFound")
        return KeyManagerSecret(found.payload, "symmetric", "aes", 256)

    def marked_secrets(self, mark: str) -> Sequence[str]:
        self._faults.read("marked_secrets")
        now = self.cloud.clock.now()
        found = self.cloud.secrets.items()
        return [i for i, s in found if s.mark == mark and s.visible_at <= now]

    def create_secret(self, mark: str, secret: KeyManagerSecret) -> str:
        with self._faults.effect("create_secret"):
            return self.cloud.add_secret(secret.payload, mark)

    def delete_secret(self, secret_id: str) -> None:
        with self._faults.effect("delete_secret"):
            self.cloud.secrets.pop(secret_id, None)
