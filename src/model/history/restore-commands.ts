/** The commands that messages about lost metadata advise. `dir` is the data directory of `holdfast server`. */

import { shellWord } from '../../base/shell-word.ts'
import { StoreError } from '../errors.ts'

/** With `source`, a backup, a journal or a meta directory, the command moves the cluster to that history. */
export function restoreCommand(dir: string, source?: string): string {
  const named = source === undefined ? '' : ` --backup ${shellWord(source)}`
  return `holdfast server --restore${named} --data ${shellWord(dir)}`
}

/** Makes a separate cluster from which the objects of `source` can be read. */
export function copyCommand(dir: string, source: string): string {
  const [data, key] = [shellWord(`${dir}/copy`), shellWord(`${dir}/security/master.key`)]
  return `holdfast restore ${shellWord(source)} --copy --replay on --data ${data} --master-key-file ${key}`
}

/** The way out when no restore is possible. It completes a sentence. */
export function exportAdvice(disks: readonly string[]): string {
  return `"holdfast export --disk ${disks.map(shellWord).join(' ')} --into DIR" copies the objects out as files`
}

/** Ends a restore that has finished, but lacks changes that its disks or a witness knew. */
export function incompleteRestore(gaps: readonly string[]): StoreError {
  const next =
    'The restored cluster works, so go on with the steps above. Wipe no disk, and do not release the held deletes yet'
  const newer = 'If another machine has the later changes, "holdfast status" names it once it has joined'
  return new StoreError('DATA_LOST', `the restore is incomplete: ${gaps.join(', and ')}. ${next}. ${newer}`)
}
