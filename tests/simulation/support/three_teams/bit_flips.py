"""Flips bits of stored chunks, and knows which of them the product cannot be blamed for. It uses none of its code."""

from dataclasses import dataclass

from tests.simulation.support.clock import DAY, HOUR

READ_BACK_SECONDS = 30 * DAY + HOUR
"""The default period of the read-back, and the time from a snapshot to its commit."""


@dataclass(frozen=True)
class Flip:
    key: str
    intact: bytes
    volume_id: str
    at: float


class Rot:
    def __init__(self, bucket):
        self.bucket = bucket
        self.flips = []

    def flip(self, key, volume_id, rng):
        """Does nothing to an object that already has a flipped bit."""
        if key in self.bucket.has_been_read:
            return
        intact = self.bucket.objects[key]
        self.flips.append(Flip(key, intact, volume_id, self.bucket.clock.seconds))
        self.bucket.flip(key, rng.randrange(8 * len(intact)))
        self.bucket.has_been_read[key] = False
        print("    flip a bit of", key)

    def excused(self):
        """Returns the intact bodies of the objects whose damage no reader has met, and whose read-back is not yet due."""
        return {each.key: each.intact for each in self.flips if self._is_excused(each)}

    def _is_excused(self, flip):
        if flip.key not in self.bucket.objects or self.bucket.has_been_read[flip.key]:
            return False
        commits = [key for key in self.bucket.written_at if "/seals/" in key and key.endswith(flip.volume_id)]
        return max(map(self.bucket.written_at.get, commits)) < flip.at + READ_BACK_SECONDS
