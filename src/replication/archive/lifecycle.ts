/** Finds the lifecycle rules of a store that would harm an archive. */

import { folders } from '../../core/archive/names.ts'
import { childOf, childrenOf, remoteText, textOf } from '../../core/s3/client/document.ts'
import type { XmlElement } from '../../core/s3/xml.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

/** Storage classes whose objects must be thawed before a read. */
const coldClass = /^GLACIER$|ARCHIVE/i

function appliesTo(rule: XmlElement, prefix: string): boolean {
  const filter = childOf(childOf(rule, 'Filter'), 'And') ?? childOf(rule, 'Filter')
  // The archive's files have no tags.
  if (textOf(rule, 'Status') === 'Disabled' || textOf(childOf(filter, 'Tag'), 'Key') !== undefined) return false
  const ruled = textOf(filter, 'Prefix') ?? textOf(rule, 'Prefix') ?? ''
  return Object.values(folders).some(
    (folder) => ruled.startsWith(prefix + folder) || (prefix + folder).startsWith(ruled),
  )
}

function harmOf(action: XmlElement): string | undefined {
  const isTimed = ['Days', 'Date', 'NoncurrentDays', 'NewerNoncurrentVersions'].some((name) => textOf(action, name))
  if (action.name.endsWith('Expiration') && isTimed) return 'delete files that points still need'
  if (action.name.endsWith('Transition') && coldClass.test(textOf(action, 'StorageClass') ?? '')) {
    return 'move files to cold storage, where a restore cannot read them'
  }
  return undefined
}

export function refuseHarmfulRules(configuration: XmlElement, bucket: string, prefix: string): void {
  for (const rule of childrenOf(configuration, 'Rule')) {
    const harm = rule.children.map(harmOf).find((one) => one !== undefined)
    if (harm === undefined || !appliesTo(rule, prefix)) continue
    const name = quote(remoteText(textOf(rule, 'ID') ?? ''))
    throw new StoreError(
      'CONDITION_FAILED',
      `the lifecycle rule ${name} of ${bucket} would ${harm}: remove the rule, or choose a prefix that it does not cover`,
    )
  }
}
