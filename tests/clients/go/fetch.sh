#!/bin/sh
# Downloads the Go modules. Needs `protoc` and its bundled protos (Debian: protobuf-compiler, libprotobuf-dev).
set -eu
protoc --descriptor_set_out=/dev/null google/protobuf/timestamp.proto
go mod download
