/** A plan: the calls that make the cluster match the file, and how they are shown. Planning is pure. */

import type { Field } from '../../../model/document-field.ts'
import type { BatchCallName } from '../../../model/apply/batch.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaRequestOf } from '../../meta/calls.ts'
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

export class Plan {
  /** Each with the place in the file that asks for it. */
  readonly calls: { readonly field: Field; readonly request: holdfast.v1.MetaRequest.$Properties }[] = []
  readonly warnings: string[] = []
  readonly #changes: AppliedChange[] = []

  get changes(): AppliedChange[] {
    return this.#changes.filter(({ action, fields }) => action !== 'update' || fields.length > 0)
  }

  /** An update is shown only if something differs. */
  change(action: AppliedChange['action'], kind: AppliedChange['kind'], subject: string): Differs {
    const fields: AppliedChange['fields'][number][] = []
    this.#changes.push({ action, kind, name: subject, fields })
    return (name, before, after) => {
      if (after === undefined || isSame(before, after)) return false
      fields.push({ name, before: action === 'create' ? null : (before ?? null), after })
      return true
    }
  }

  call<Name extends BatchCallName>(field: Field, name: Name, request: MetaRequestOf<Name>): void {
    this.calls.push({ field, request: { [name]: request } })
  }

  warn(field: Field, messages: readonly string[]): void {
    for (const message of messages) this.warnings.push(`${field.place}: ${message}`)
  }
}
