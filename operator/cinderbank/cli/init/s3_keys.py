"""Chooses the S3 credentials that `cinderbank init` stores."""

import os

from cinderbank.api.backup_bank import ACCESS_KEY_ID, SECRET_ACCESS_KEY, SESSION_TOKEN
from cinderbank.api.view import BackupBank
from cinderbank.cli.init.options import InitOptions
from cinderbank.cli.output.formats import say
from cinderbank.client.cluster import Cluster
from cinderbank.errors import InvalidSpec
from cinderbank.kube.objects import Raw
from cinderbank.stores.s3.aws_profile import MAX_FILE_BYTES
from cinderbank.stores.s3.signed_http import S3Credentials
from cinderbank.stores.s3.user_credentials import CREDENTIALS_HINT, find_keys, key_in_file, unusable_keys_hint
from cinderbank.text.text_files import decode_head, decode_text, read_text

S3_KEYS = {ACCESS_KEY_ID: "AWS_ACCESS_KEY_ID", SECRET_ACCESS_KEY: "AWS_SECRET_ACCESS_KEY"}


def choose_s3_keys(cluster: Cluster, arguments: InitOptions, name: str, old: Raw | None) -> S3Credentials:
    """Return the S3 credentials to store in Secret `name`: from the options, the Secret or the user's defaults."""
    stored, keys = cluster.secret(name) or {}, {}
    bank = BackupBank(old)
    paths = {ACCESS_KEY_ID: arguments.access_key_id_file, SECRET_ACCESS_KEY: arguments.secret_access_key_file}
    are_refused = bank.condition("Ready").reason == "BankCredentialsRefused"
    have_worked = bank.status.bank_id and not are_refused
    is_exported = bool(os.environ.get(S3_KEYS[ACCESS_KEY_ID]))
    # An existing Secret takes precedence over the personal keys in a file.
    are_stored = stored.keys() >= paths.keys() and (have_worked or not (is_exported or are_refused))
    default = None if any(paths.values()) or are_stored else find_keys()
    if default:
        say(f"S3 credentials: {default.source}.")
    user_keys = {ACCESS_KEY_ID: default.access_key, SECRET_ACCESS_KEY: default.secret_key} if default else {}
    for key, variable in S3_KEYS.items():
        if path := paths[key]:
            keys[key] = key_in_file(read_text(path, MAX_FILE_BYTES).encode(), f"--{key}-file {path}").encode()
        else:  # the user's keys may be meant for another store, so they never replace keys that work
            sources = [user_keys.get(key, os.environ.get(variable, "")).encode(errors="replace"), stored.get(key, b"")]
            keys[key] = next(filter(None, reversed(sources) if have_worked else sources), b"")
        if not keys[key].strip():
            hint = (
                f"--{key}-file {path} is empty"
                if path
                else f"give --{key}-file, or {CREDENTIALS_HINT}{unusable_keys_hint()}"
            )
            raise InvalidSpec(f"the S3 credentials are incomplete; {hint}", reason="CredentialsMissing")
    access_key, secret_key = (decode_text(value, f"Secret {name}, {key}").strip() for key, value in keys.items())
    source = "--access-key-id-file and --secret-access-key-file"
    # A token belongs to its access key, and is never kept for another.
    token = ""
    if decode_head(stored.get(ACCESS_KEY_ID, b"")).strip() == access_key:  # an unreadable key is being replaced
        token = decode_text(stored.get(SESSION_TOKEN, b""), f"Secret {name}, {SESSION_TOKEN}").strip()
    elif os.environ.get(S3_KEYS[ACCESS_KEY_ID], "").strip() == access_key:
        token = os.environ.get("AWS_SESSION_TOKEN", "").strip()
    if default and default.access_key == access_key:
        source, token = default.source, default.session_token or token
    if path := arguments.session_token_file:
        token = key_in_file(read_text(path, MAX_FILE_BYTES).encode(), f"--session-token-file {path}")
    if token:
        say(
            f"Warning: these S3 credentials have a session token, so they expire. The operator does not renew them:"
            f" you, or a tool such as External Secrets, must write new ones into Secret {name} before that"
            " (docs/credentials.md)."
        )
    return S3Credentials(access_key, secret_key, token or None, source)
