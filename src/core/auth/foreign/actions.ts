/**
 * The Action or NotAction of a statement, which may name actions that Holdfast lacks. An Allow of one grants nothing.
 * A Deny on one binds the actions that do the same in Holdfast.
 */

import { editDistance } from '../../../base/suggest.ts'
import { quote } from '../../../model/names.ts'
import { advise } from '../conditions.ts'
import { refusePolicy } from '../json.ts'
import { matches, parsePattern } from '../pattern.ts'
import { canonicalAction, credentialActions, knownActions } from '../vocabulary.ts'
import { counterparts, isOtherService } from './names.ts'

export interface ActionEntry {
  readonly text: string
  readonly place: string
  /** The known actions that it matches. Empty for a foreign entry. */
  readonly own: readonly string[]
  /** The further actions that a Deny on it binds. */
  readonly bound: readonly string[]
}

function matcher(names: readonly string[]): (text: string) => string[] {
  const folded = names.map((name) => name.toLowerCase())
  return (text) => {
    const pattern = text.includes('$') ? [] : parsePattern(text.toLowerCase(), '')
    return names.filter((_, i) => matches(pattern, folded[i] ?? '', {}))
  }
}

const foreignActions = [...counterparts.keys()]
const matchKnown = matcher(knownActions)
const matchForeign = matcher(foreignActions)
const matchCredential = matcher(credentialActions)

function isCredentialAction(action: string): boolean {
  return credentialActions.some((one) => one === action)
}

export function unknownAction(text: string, names: readonly string[] = knownActions): string {
  return `action ${quote(text)} is unknown: ${advise(text, names, 'use one such as s3:GetObject or holdfast:Monitor')}`
}

export function parseAction(text: string, place: string, isAllow: boolean): ActionEntry {
  const exact = canonicalAction(text)
  if (exact !== undefined) return { text, place, own: [exact], bound: [] }
  // A wildcard that matches a known action takes no counterparts, so that a stored policy keeps its meaning.
  const own = matchKnown(text)
  if (own.length > 0) return { text, place, own, bound: matchCredential(text) }
  const foreign = matchForeign(text)
  if (foreign.length === 0 && !isOfOtherService(text.toLowerCase(), isAllow)) {
    refusePolicy(place, unknownAction(text, [...knownActions, ...foreignActions]))
  }
  return { text, place, own, bound: [...new Set(foreign.flatMap((name) => counterparts.get(name) ?? []))] }
}

/** Only a few actions of other services are listed. One letter away from those is a typo. */
function isOfOtherService(text: string, isAllow: boolean): boolean {
  const [, service = ''] = /^([^:]+):[a-z0-9*?]+$/.exec(text) ?? []
  const isNear = (name: string): boolean =>
    name.startsWith(`${service}:`) &&
    Math.abs(name.length - text.length) < 2 &&
    editDistance(name.toLowerCase(), text) < 2
  return isOtherService(service, isAllow) && !foreignActions.some(isNear)
}

/** What becomes of a foreign entry, as a warning. */
export function actionWarning({ text, place, bound }: ActionEntry, isAllow: boolean, isNegated: boolean): string[] {
  const lacks = (result: string): string[] => [`${place}: Holdfast has no action ${quote(text)}, so ${result}`]
  if (isAllow && isNegated) return lacks('the statement grants nothing: list what it allows in Action')
  if (bound.length > 0 && bound.every(isCredentialAction)) {
    return isAllow
      ? [`${place}: ${quote(text)} grants nothing: users need no Allow for their own keys and sessions`]
      : []
  }
  if (isNegated) return lacks('it exempts no s3: or holdfast: action')
  if (isAllow) return lacks(`it grants nothing${bound.length === 1 ? `: the nearest action is ${bound[0]}` : ''}`)
  return lacks(bound.length === 0 ? 'there is nothing to deny' : `the Deny applies to ${bound.join(', ')}`)
}
