/**
 * The option tables of nodes: `--gc-grace 15m`, `HOLDFAST_GC_GRACE=15m` and `{"gc-grace": "15m"}` are equivalent.
 *
 * To add an option, add a row to its table in options/, a field in types.ts, and the line in node-config.ts that joins them.
 */

export { metaOptions } from './options/meta.ts'
export type { ConfigOption } from './options/option.ts'
export { storageOptions } from './options/storage.ts'
