/** Tells whether a change of a role takes nothing away, so that the keys which came from the role can stay. */

import { parseKeySet } from '../../../model/roles/rules.ts'
import type { StoredRoleSettings } from '../../../model/roles/settings.ts'

type Lists = StoredRoleSettings['conditions']

function includesAll(all: readonly string[], some: readonly string[]): boolean {
  return some.every((one) => all.includes(one))
}

function listAt(lists: Lists, name: string): readonly string[] | undefined {
  return Object.hasOwn(lists, name) ? lists[name] : undefined
}

/** The keys or certificates that the role relies on. */
function trustOf({ keySet, ca }: StoredRoleSettings): string[] {
  if (keySet !== undefined) return parseKeySet(keySet).keys.map((key) => JSON.stringify(key))
  return ca?.trim().split(/\n(?=-----BEGIN)/) ?? ['the CAs of Node.js']
}

/** Every other setting must be equal, so a setting that is added later ends the keys by default. */
function fixedPartOf(role: StoredRoleSettings): string {
  return JSON.stringify({ ...role, conditions: 0, groups: 0, maxSessionSeconds: 0, ca: undefined, keySet: undefined })
}

/** Earlier keys do not get a newly mapped group. They must end if `restricts` says that it could deny them something. */
export function onlyWidens(
  before: StoredRoleSettings,
  after: StoredRoleSettings,
  restricts: (group: string) => boolean,
): boolean {
  const [mapped, maps] = [before.groups ?? {}, after.groups ?? {}]
  return (
    fixedPartOf(before) === fixedPartOf(after) &&
    after.maxSessionSeconds >= before.maxSessionSeconds &&
    includesAll(trustOf(after), trustOf(before)) &&
    Object.entries(after.conditions).every(([claim, patterns]) => {
      const earlier = listAt(before.conditions, claim)
      return earlier !== undefined && includesAll(patterns, earlier)
    }) &&
    Object.entries(mapped).every(([value, groups]) => includesAll(listAt(maps, value) ?? [], groups)) &&
    Object.entries(maps).every(([value, groups]) =>
      groups.every((group) => listAt(mapped, value)?.includes(group) === true || !restricts(group)),
    )
  )
}
