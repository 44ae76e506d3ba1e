#!/bin/sh
# Part of `npm run gen`. Assembles kernel.wat into a TypeScript module, so that no bundle or package needs another file.
set -eu
folder=src/drivers/erasure
module=$folder/gen/kernel.ts
if [ -f $module ] && [ -z "$(find $folder/kernel.wat $folder/assemble.sh -newer $module)" ]; then exit 0; fi

mkdir -p $folder/gen
# Another build may run at the same time.
temporary=$folder/gen/$$
trap 'rm -f $temporary.wasm $temporary.txt' EXIT
wat2wasm $folder/kernel.wat -o $temporary.wasm
base64=$(base64 <$temporary.wasm | tr -d '\n')
printf '/** Generated from kernel.wat. */\nexport const kernelBase64: string = "%s"\n' "$base64" >$temporary.txt
mv $temporary.txt $module
