#!/bin/sh
# Generates Go code from the public protos and builds and vets both programs.
set -eu
export GOBIN="$PWD/bin"
# The tools listed in `go.mod` are the two protoc plugins.
go install tool
# The protos declare no Go package, so an option sets the package of each file.
packages=Mgoogle/rpc/status.proto=google.golang.org/genproto/googleapis/rpc/status
for file in $(cd ../../../proto && ls conclave/v1/*.proto); do
    packages="$packages,M$file=first-steps/conclavev1"
done
PATH="$GOBIN:$PATH" protoc -I ../../../proto \
    --go_out="module=first-steps,$packages:." --go-grpc_out="module=first-steps,$packages:." \
    ../../../proto/conclave/v1/*.proto
go build .
go build -o exactly-once exactly_once.go resume.go
go vet .
go vet exactly_once.go resume.go
