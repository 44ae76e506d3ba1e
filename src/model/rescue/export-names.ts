/** The names in the directory of an export, which `export` writes and `sync` reads. No bucket begins with an underscore. */

export const ownNames = {
  marker: '_export.json',
  list: '_objects.jsonl',
  renamed: '_renamed',
  partial: '_partial',
} as const

export const volumesFolder = '_volumes'
