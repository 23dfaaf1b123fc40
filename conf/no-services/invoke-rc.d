#!/bin/sh
# Does not run the init script. See ../install-packages.
