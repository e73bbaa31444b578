"""Barbican's WSGI application with the test environment's settings. Its own entry point reads only /etc/barbican."""

import os

from paste import deploy

application = deploy.loadapp("config:" + os.environ["RIG_PASTE"])
