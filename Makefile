# The two commands a newcomer needs are `make demo` and `make test`; `make help` lists the others.
.DEFAULT_GOAL := help
# The Python of .python-version, or else the first that is new enough; `make test PYTHON=python3.15` chooses another.
PYTHONS := python$(shell cat .python-version) python3 python3.15
ifeq ($(origin PYTHON),undefined)
PYTHON := $(shell for each in $(PYTHONS); do $$each -c 'import annotationlib' 2>/dev/null && echo $$each && break; done)
else
.venv/ready: chosen-python
endif
ifeq ($(PYTHON),)
PYTHON = $(error Python 3.14 or later is needed. Install it (uv python install), or name it: make PYTHON=/path/to/python)
endif
VENV := .venv/bin

.PHONY: help demo demo-real demo-quick demo-down test test-real chosen-python check nightly measure-tests bench fmt crds manifest up down status image image-files executable docs

help: ## Show this list
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 16

demo: ## Back up at site A, restore at site B and compare, on real OpenStack if it can run here (otherwise demo-quick)
	@if $(PYTHON) -m tests.environment preflight demo; then kind=real; else kind=quick; fi; $(MAKE) --no-print-directory demo-$$kind

demo-real: .venv/ready
	@$(VENV)/python -m tests.demo

demo-quick: .venv/ready ## Run the demo with two simulated clouds and a bank in a directory (one minute, no root)
	@$(VENV)/python -m tests.demo.quick

demo-down: ## Stop the demo and delete its data
	rm -rf .demo
	@test ! -e .rig || $(PYTHON) -m tests.environment down

test: .venv/ready ## Run lint, type and import checks and the core tests on fakes (four minutes, no root; SUITES= selects others)
	@$(VENV)/python -m tests.suites $(or $(SUITES),quick)

test-real: .venv/ready ## Run the tests on real OpenStack, Kubernetes, S3 and Chromium, and the other tests on fakes (SUITES=)
	@$(VENV)/python -m tests.suites $(or $(SUITES),real)

check: .venv/ready ## Run lint, type and import checks and the suites `unit` and `crash`
	@$(VENV)/python -m tests.suites style types layers unit crash

nightly: .venv/ready ## Run the long tests at low priority (hours): 100,000 model runs, fuzzing, concurrent sites and more
	@$(VENV)/uv sync --locked --quiet --inexact --group nightly
	@nice -n 15 $(VENV)/python -m tests.nightly $(PARTS)

measure-tests: .venv/ready ## Measure time and coverage of each test file, and choose those of `make test`
	@$(VENV)/uv sync --locked --quiet --inexact --group measure
	@$(VENV)/python -m tests.measure

bench: ## Benchmark against cinder-backup, restic, borg and others, and write docs/benchmarks.md (PARTS=, ROUNDS=, QUICK=1, ARGS=)
	@$(PYTHON) -m tests.environment preflight bench
	@$(MAKE) --no-print-directory .venv/ready
	@$(VENV)/uv sync --locked --quiet --inexact --group bench
	@$(VENV)/python -m tests.bench $(PARTS) $(if $(QUICK),--quick) $(if $(ROUNDS),--rounds $(ROUNDS)) $(ARGS)

fmt: .venv/ready ## Format the code
	@$(VENV)/ruff check --fix -q . ; $(VENV)/ruff format -q .

crds: .venv/ready ## Generate crds/ and the reference of the custom resources from the models
	@$(VENV)/python -m cinderbank crds --write

manifest: .venv/ready ## Copy the version from pyproject.toml, and render deploy/cinderbank.yaml from the chart
	@$(VENV)/python deploy/version.py
	@HELM=$$($(VENV)/python -m tests.environment.helm) && HELM=$$HELM $(VENV)/python deploy/render.py

up: ## Start the test environment (about a minute once built)
	@$(PYTHON) -m tests.environment preflight up
	@$(PYTHON) -m tests.environment up

down: ## Stop the test environment and remove its state
	@$(PYTHON) -m tests.environment down

status: ## Show which services of the test environment are running
	@$(PYTHON) -m tests.environment status

image: ## Build the container image (buildah or docker)
	@deploy/image/build.sh

image-files: ## Build the image with libguestfs, for `cinderbank files`
	@deploy/image/build.sh files

executable: .venv/ready ## Build the CLI as a single executable in dist/, for this platform
	@PATH="$(CURDIR)/$(VENV):$$PATH" deploy/executable.sh

docs: .venv/ready ## Build the documentation site in dist/docs/index.html
	@$(VENV)/zensical build --strict --clean

# Made anew when the lock changes; `ready` is touched last, so that a killed install is done again.
.venv/ready: pyproject.toml uv.lock
	@$(PYTHON) -m tests.bootstrap
	@touch $@
