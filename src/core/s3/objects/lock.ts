/** Reads the retention and legal hold of an object from headers and XML. */

import { type ObjectAttributes, type Retention, retentionModes } from '../../../model/objects/attributes.ts'
import { parseDate } from '../../auth/dates.ts'
import { type Context, retentionContext } from '../../auth/request.ts'
import { S3Error } from '../errors.ts'
import type { XmlElement } from '../xml.ts'
import { fieldsOf, malformed } from './elements.ts'
import type { RequestHeaders } from './header-text.ts'

export type Lock = Pick<ObjectAttributes, 'retention' | 'legalHold'>

type Refusal = (problem: string) => S3Error

function retentionOf(name: string | undefined, until: string | undefined, nowMs: number, refusal: Refusal): Retention {
  const mode = retentionModes.find((one) => one === name)
  if (mode === undefined) throw refusal('a retention needs the mode GOVERNANCE or COMPLIANCE')
  const untilMs = until?.includes('T') ? parseDate(until) : Number.NaN
  if (Number.isNaN(untilMs)) throw refusal('a retention needs a retain-until date in ISO 8601 format')
  if (untilMs <= nowMs) throw new S3Error('InvalidArgument', 'The retain-until date must be in the future')
  return { mode, untilMs }
}

function legalHoldOf(status: string | undefined, refusal: Refusal): boolean {
  if (status !== 'ON' && status !== 'OFF') throw refusal('a legal hold is ON or OFF')
  return status === 'ON'
}

export function noEventHolds(): S3Error {
  return new S3Error('NotImplemented', 'Event holds are not implemented. Use a legal hold or a retain-until date.')
}

/** OFF asks for no protection, whatever the duration is. */
function refuseEventHold(status: string | undefined, hasDuration: boolean): void {
  if (status ? status.toUpperCase() !== 'OFF' : hasDuration) throw noEventHolds()
}

export function lockOfHeaders(headers: RequestHeaders, nowMs: number): Lock {
  const days = Number(headers['x-amz-object-lock-event-hold-duration-days'] ?? 0)
  const years = Number(headers['x-amz-object-lock-event-hold-duration-years'] ?? 0)
  refuseEventHold(headers['x-amz-object-lock-event-hold'], days !== 0 || years !== 0)
  const refusal: Refusal = (problem) => new S3Error('InvalidArgument', `Invalid x-amz-object-lock header: ${problem}`)
  const mode = headers['x-amz-object-lock-mode']
  const until = headers['x-amz-object-lock-retain-until-date']
  const hold = headers['x-amz-object-lock-legal-hold']
  return {
    retention: (mode ?? until) === undefined ? undefined : retentionOf(mode, until, nowMs, refusal),
    legalHold: hold === undefined ? undefined : legalHoldOf(hold, refusal),
  }
}

/** Reads a `Retention` document. An empty one removes the retention. */
export function retentionOfXml(retention: XmlElement, nowMs: number): Retention | undefined {
  const names = ['Mode', 'RetainUntilDate', 'EventHold', 'EventHoldDuration'] as const
  const { Mode, RetainUntilDate, EventHold, EventHoldDuration } = fieldsOf(retention, names)
  refuseEventHold(EventHold?.text.trim(), EventHoldDuration !== undefined)
  if (Mode === undefined && RetainUntilDate === undefined) return undefined
  return retentionOf(Mode?.text.trim(), RetainUntilDate?.text.trim(), nowMs, malformed)
}

/** Reads a `LegalHold` document. */
export function legalHoldOfXml(legalHold: XmlElement): boolean {
  return legalHoldOf(fieldsOf(legalHold, ['Status']).Status?.text.trim(), malformed)
}

export function legalHoldStatus(legalHold: boolean | undefined): string | undefined {
  if (legalHold === undefined) return undefined
  return legalHold ? 'ON' : 'OFF'
}

/** The policy condition keys of a request that sets this lock. */
export function lockContext({ retention, legalHold }: Lock, nowMs: number): Context {
  return {
    ...(legalHold !== undefined && { 's3:object-lock-legal-hold': legalHoldStatus(legalHold) }),
    ...(retention && { 's3:object-lock-mode': retention.mode, ...retentionContext(retention.untilMs, nowMs) }),
  }
}

export function asksToBypass(headers: RequestHeaders): boolean {
  return headers['x-amz-bypass-governance-retention']?.toLowerCase() === 'true'
}
