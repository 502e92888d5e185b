#!/bin/sh
# Generates Java classes from the public protos and builds both programs into one jar.
set -eu
mvn --batch-mode --quiet package
