/** A plan: the calls that make the cluster match the file, and how they are shown. Planning is pure. */

import type { Field } from '../../../model/document-field.ts'
import type { BatchCallName } from '../../../model/apply/batch.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Volumes } from '../../api/volume-types.ts'
import type { MetaCaller, MetaRequestOf } from '../../meta/calls.ts'
import type { ArchiveChecks, CheckOptions } from '../archive-checks.ts'
import type { AppliedChange } from '../types.ts'

/** JSON in which the order of members does not count. */
function canonical(value: unknown): string {
  return JSON.stringify(value ?? null, (_name, one: unknown) =>
    typeof one === 'object' && one !== null && !Array.isArray(one)
      ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
      : one,
  )
}

function isSame(a: unknown, b: unknown): boolean {
  return canonical(a) === canonical(b)
}

/** The value of a valid policy, so that its layout does not count. */
export function policyValue(text: string | null | undefined): unknown {
  return typeof text === 'string' ? JSON.parse(text.trim()) : text
}

/** Records a difference and returns true, unless `after` is undefined or the same as `before`. */
export type Differs = (name: string, before: unknown, after: unknown) => boolean

const timeUnits = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
] as const

/** Exact, so that two times can be compared as texts. `zero` is the word for 0. */
export function timeText(ms: number, zero = 'off'): string {
  const [unit, unitMs] = timeUnits.find(([, one]) => ms % one === 0) ?? ['ms', 1]
  return ms === 0 ? zero : `${ms / unitMs}${unit}`
}

export interface TestTools extends CheckOptions {
  readonly meta: MetaCaller
  readonly volumes: Volumes
  readonly archives: () => Promise<ArchiveChecks>
}

/** A check that the leader cannot make within a batch. It runs without `mayWrite`, and unless in a dry run again with it. */
export type Test = (tools: TestTools) => Promise<void>

export class Plan {
  /** Each with the place in the file that asks for it. */
  readonly calls: { readonly field: Field; readonly request: holdfast.v1.MetaRequest.$Properties }[] = []
  readonly tests: { readonly field: Field; readonly run: Test }[] = []
  readonly warnings: string[] = []
  readonly #changes = new Map<string, AppliedChange & { readonly fields: AppliedChange['fields'][number][] }>()

  get changes(): AppliedChange[] {
    return [...this.#changes.values()].filter(({ action, fields }) => action !== 'update' || fields.length > 0)
  }

  /** An update is shown only if something differs. A further call for the subject adds to its first change. */
  change(action: AppliedChange['action'], kind: AppliedChange['kind'], subject: string): Differs {
    const change = this.#changes.get(`${kind} ${subject}`) ?? { action, kind, name: subject, fields: [] }
    this.#changes.set(`${kind} ${subject}`, change)
    return (name, before, after) => {
      if (after === undefined || isSame(before, after)) return false
      change.fields.push({ name, before: change.action === 'create' ? null : (before ?? null), after })
      return true
    }
  }

  call<Name extends BatchCallName>(field: Field, name: Name, request: MetaRequestOf<Name>): void {
    this.calls.push({ field, request: { [name]: request } })
  }

  test(field: Field, run: Test): void {
    this.tests.push({ field, run })
  }

  warn(field: Field, messages: readonly string[]): void {
    for (const message of messages) this.warnings.push(`${field.place}: ${message}`)
  }
}
