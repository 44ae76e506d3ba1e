/** The keys that `holdfast erase` names. */

import { shellWord } from '../../base/shell-word.ts'
import { StoreError } from '../../model/errors.ts'
import { parseObject, parseTarget } from '../context.ts'
import { checkedUtf8 } from '../data/local/names.ts'

export interface Selection {
  readonly bucket: string
  readonly prefix: string
  readonly exact: boolean
  readonly deletedOnly: boolean
}

export interface SelectionFlags {
  readonly recursive?: boolean
  readonly deletedOnly?: boolean
}

/** As in `rm -r`, a prefix ends at a slash. */
export function parseSelection(target: string, { recursive = false, deletedOnly = false }: SelectionFlags): Selection {
  const { bucket, key } = (recursive ? parseTarget : parseObject)(checkedUtf8(target))
  // An unset variable in a script gives this, and the script has --yes.
  if (target === `${bucket}/`)
    throw new StoreError('USAGE', `the prefix is empty: to erase the whole bucket, write ${bucket} without the slash`)
  const prefix = !recursive || key === '' || key.endsWith('/') ? key : `${key}/`
  return { bucket, prefix, exact: !recursive, deletedOnly }
}

/** Without --yes, so that it prints its plan first. */
export function eraseCommand({ bucket, prefix, exact, deletedOnly }: Selection): string {
  const target = shellWord(prefix === '' ? bucket : `${bucket}/${prefix}`)
  return `holdfast erase ${target}${exact ? '' : ' -r'}${deletedOnly ? ' --deleted-only' : ''}`
}

/** The part of the selection whose keys start with `prefix`. Undefined if there is none. */
export function narrowed(selection: Selection, prefix: string): Selection | undefined {
  if (selection.prefix.startsWith(prefix)) return selection
  return !selection.exact && prefix.startsWith(selection.prefix) ? { ...selection, prefix } : undefined
}
