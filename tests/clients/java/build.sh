#!/bin/sh
# Generates Java classes from the public protos and builds the program.
set -eu
mvn --batch-mode --quiet package
