version: v2
clean: true
inputs:
  - directory: .
    paths: [meridian]
plugins:
  - local: protoc-gen-ts_proto
    out: ../packages/protocol/src/gen
    opt:
      - importSuffix=.ts
      - forceLong=bigint
      - outputServices=generic-definitions
      - env=node
      - esModuleInterop=true
      - useOptionals=none
      - oneof=unions-value
      - exportCommonSymbols=false
      - outputJsonMethods=false
      - outputPartialMethods=false
      - unrecognizedEnum=false
      - useExactTypes=false
      - useDate=false
      - emitImportedFiles=false
