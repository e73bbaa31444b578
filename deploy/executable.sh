#!/bin/bash
# Builds the command as one file, with the locked versions of all its libraries: `make executable`.
# The file needs only the Python that its name ends with. UV_PYTHON=3.15 chooses another one than that of .venv.
set -euo pipefail
cd "$(dirname "$0")/.."

venv=$(mktemp -d)
trap 'rm -rf "$venv"' EXIT
UV_PROJECT_ENVIRONMENT=$venv uv sync --quiet --locked --no-dev --group executable --no-editable \
  --reinstall-package cinderbank --python "${UV_PYTHON:-.venv/bin/python}"
python=$("$venv/bin/python" -c 'import sys; print("python%d.%d" % sys.version_info[:2])')
file=dist/cinderbank-linux-$(uname -m)-$python

# pex prints the name of the file.
# With --venv the file unpacks itself once, so that jobs can be started as `python -m cinderbank`.
"$venv/bin/pex" cinderbank --venv-repository "$venv" --console-script cinderbank --venv --sh-boot --output-file "$file"
