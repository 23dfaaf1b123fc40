#!/usr/bin/env bash
# Registers a new init script as disabled. See ../install-packages.
[ "${2:-}" != defaults ] || set -- "$1" defaults-disabled
PATH=${PATH#*/no-services:} exec update-rc.d "$@"
