"""The application credentials of Keystone. tests/e2e/test_init.py has the same cases on the real one."""

import uuid


def _error(code, message):
    return code, {"error": {"code": code, "message": message}}


class ApplicationCredentials:
    """Each method returns the status and the body of a response."""

    def __init__(self):
        self.stored = {}
        """By ID, with the secret."""
        self.issued_ids = set()
        self.is_forbidden = False
        self.user_limit = -1

    def refusal_of_login(self, given):
        """Return None if the login works. Credentials that a test has made up always do."""
        if given.get("id") not in self.issued_ids:
            return None
        if given["id"] not in self.stored:
            return _error(404, f"Could not find Application Credential: {given['id']}.")
        if given["secret"] != self.stored[given["id"]]["secret"]:
            return _error(401, "The request you have made requires authentication.")
        return None

    def list(self, user_id, name):
        found = [each for each in self._of(user_id) if name in (None, each["name"])]
        return 200, {"application_credentials": [{k: v for k, v in it.items() if k != "secret"} for it in found]}

    def create(self, user_id, project_id, token_roles, given):
        roles = given.get("roles") or [{"id": each} for each in token_roles]
        if self.is_forbidden:
            action = "identity:create_application_credential"
            return _error(403, f"You are not authorized to perform the requested action: {action}.")
        if any(each["id"] not in token_roles for each in roles):
            detail = "Cannot create an application credential with unassigned role"
            return _error(400, f"Invalid application credential: {detail}")
        if 0 <= self.user_limit <= len(self._of(user_id)):
            limit = f"maximum of {self.user_limit} already exceeded for user"
            return _error(403, f"Unable to create additional application credentials, {limit}.")
        if any(each["name"] == given["name"] for each in self._of(user_id)):
            return _error(409, "Conflict occurred attempting to store application_credential - Duplicate entry.")
        defaults = {"secret": uuid.uuid4().hex, "expires_at": None, "unrestricted": False}
        made = defaults | given | {"id": uuid.uuid4().hex, "user_id": user_id, "project_id": project_id, "roles": roles}
        self.stored[made["id"]] = made
        self.issued_ids.add(made["id"])
        return 201, {"application_credential": made}

    def _of(self, user_id):
        return [each for each in self.stored.values() if each["user_id"] == user_id]
