/** Reads the tags, locks and ACLs of another store. Holdfast's limits do not apply, and a retention may have ended. */

import { type Retention, retentionModes, type Tags } from '../../../model/objects/attributes.ts'
import { parseDate } from '../../auth/dates.ts'
import type { XmlElement } from '../xml.ts'
import { childOf, childrenOf, invalidAnswer, requiredText, textOf } from './document.ts'

export interface RemoteAcl {
  readonly ownerId: string | undefined
  /** A grantee is a canonical id, a group's URI or an email address. MinIO leaves it empty. */
  readonly grants: readonly { readonly grantee: string; readonly permission: string }[]
}

/** Undefined without tags. */
export function readTags(tagging: XmlElement): Tags | undefined {
  const tags = childrenOf(childOf(tagging, 'TagSet'), 'Tag')
  if (tags.length === 0) return undefined
  return Object.fromEntries(tags.map((tag) => [requiredText(tag, 'Key'), textOf(tag, 'Value') ?? '']))
}

export function retentionOf(name: string | undefined, until: string | undefined): Retention | undefined {
  if (!name) return undefined
  const mode = retentionModes.find((one) => one === name.toUpperCase())
  const untilMs = parseDate(until ?? '')
  if (mode === undefined || Number.isNaN(untilMs)) throw invalidAnswer(`the retention is ${name} until ${until}`)
  return { mode, untilMs }
}

export function readRetention(retention: XmlElement): Retention | undefined {
  return retentionOf(textOf(retention, 'Mode'), textOf(retention, 'RetainUntilDate'))
}

export function readLegalHold(legalHold: XmlElement): boolean | undefined {
  const status = textOf(legalHold, 'Status')
  return status === undefined ? undefined : status === 'ON'
}

export function readAcl(policy: XmlElement): RemoteAcl {
  const grants = childrenOf(childOf(policy, 'AccessControlList'), 'Grant').map((grant) => {
    const grantee = childOf(grant, 'Grantee')
    return {
      grantee: textOf(grantee, 'URI') ?? textOf(grantee, 'ID') ?? textOf(grantee, 'EmailAddress') ?? '',
      permission: requiredText(grant, 'Permission'),
    }
  })
  return { ownerId: textOf(childOf(policy, 'Owner'), 'ID'), grants }
}
