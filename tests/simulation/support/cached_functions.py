"""Remembers the results of pure functions that a life calls with the same arguments again and again.

The real function still sees every new argument, and errors are not remembered. Add only functions whose results are
immutable and depend on nothing but their arguments.
"""

import marshal
import sys
from functools import lru_cache

from cinderbank import model
from cinderbank.api.run_status import RunStatus
from cinderbank.api.volume_backup import VolumeBackupSpec
from cinderbank.api.volume_restore import VolumeRestoreSpec
from cinderbank.bank import layout
from cinderbank.bank.catalog import listing
from cinderbank.bank.format import manifest, records

MAXIMUM = 4096
remembering = lru_cache(MAXIMUM)


def _by_content(function):
    """For a class method that reads JSON."""
    read = remembering(lambda cls, content, *more: function(cls, marshal.loads(content), *more))

    def call(cls, raw, *more):
        try:
            content = marshal.dumps(raw, 2)  # later versions write equal values in different ways
        except ValueError:
            return function(cls, raw, *more)
        return read(cls, content, *more)

    return classmethod(call)


def _by_identity(method):
    """For a method of a model, which may have no hash. The cache keeps the model alive, so its id is not used again."""
    results = remembering(lambda identity, *more, **named: [])

    def call(self, *more, **named):
        found = results(id(self), *more, **named)
        if not found:
            found += self, method(self, *more, **named)
        return found[1]

    return call


def remember_results():
    model.ApiModel.read = _by_content(model.ApiModel.read.__func__)
    RunStatus.remembered = _by_content(RunStatus.remembered.__func__)
    records.CommitRecord.parse = remembering(records.CommitRecord.parse)
    for spec in (VolumeBackupSpec, VolumeRestoreSpec):
        spec.to_request = _by_identity(spec.to_request)
    modules = [vars(module) for name, module in sys.modules.items() if name.startswith("cinderbank")]
    for function in (
        model.parse_duration,
        manifest._parse_json,
        layout.parse_commit_key,
        layout.first_copy,
        listing.begun_at,
    ):
        faster = remembering(function)
        for names in modules:
            if names.get(function.__name__) is function:
                names[function.__name__] = faster
