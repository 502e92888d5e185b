#!/bin/sh
# Downloads the libraries and Maven's build tools. Needs a JDK (Debian: default-jdk-headless).
set -eu
javac -version
# Maven downloads protoc only when a build step needs it.
mvn --batch-mode --quiet generate-sources dependency:go-offline
