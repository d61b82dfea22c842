# `npm run gen`. The plugin comes from node_modules: no network needed. Enums become plain objects because Node runs
# TypeScript by erasing types.
version: v2
clean: true
plugins:
  - local: node_modules/.bin/protoc-gen-es
    out: src/codec/gen
    opt:
      - target=ts
      - import_extension=ts
      - erasable_syntax=true
