"""Barbican's WSGI application with the rig's settings. Its own entry point reads only /etc/barbican."""

import os

from paste import deploy

application = deploy.loadapp("config:" + os.environ["RIG_PASTE"])
