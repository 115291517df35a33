packages:
  - packages/*
  - examples
  - bench
  - sim
  - scripts
  - docs/api

# Packages that test with each other would build the same project at the same time. The compiler and the test runner use all cores.
workspaceConcurrency: 1

# Tools of all members. They are dependencies of scripts/, because npm installs those of the root, tools included, each time
# that somebody installs the root from git.
publicHoistPattern:
  - '@biomejs/biome'
  - '@changesets/cli'
  - '@types/dns-packet'
  - ava
  - c8
  - dns-packet
  - esbuild
  - fast-check
  - publint
  - tsx

# Nothing needs an install script: esbuild and lmdb carry their binaries in platform packages, core-js asks for money.
allowBuilds:
  cbor-extract: false
  core-js: false
  esbuild: false
  lmdb: false
  msgpackr-extract: false
  protobufjs: false

overrides:
  # 2.2.3 lacks a platform package, which turns the native decoder off without a word.
  cbor-extract: 2.2.2
  # The suite imports none of these, and ava runs it here.
  '@keyv/test-suite>@vitest/coverage-v8': '-'
  '@keyv/test-suite>sqlite3': '-'
  '@keyv/test-suite>vitest': '-'
