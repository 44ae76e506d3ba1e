/** MinIO's condition keys, variables and wildcards. */

import { rawText } from '../../s3/request/uri.ts'
import { words } from '../foreign/names.ts'
import { matches, type Pattern, variableValue } from '../pattern.ts'
import { arnPrefix, type Context } from '../request.ts'
import { canonicalKey } from '../vocabulary.ts'

/** MinIO drops the service from a key's name, and only a login has groups there. */
const aliases: ReadonlyMap<string, string> = new Map([
  ['aws:userid', 'aws:username'],
  ['ldap:username', 'aws:username'],
  ['aws:groups', 'jwt:groups'],
  ['ldap:groups', 'jwt:groups'],
  ['ldap:user', 'ldap:user'],
])

const variablesOfS3 = words('s3:', 'LocationConstraint authType signatureAge signatureversion x-amz-content-sha256')

/** The key of a context that has the value. Undefined if Holdfast cannot know the value. */
export function contextKey(name: string): string | undefined {
  return aliases.get(name) ?? canonicalKey(name)
}

/** The text in the syntax of `parsePattern`. MinIO has no escapes, and reads an unknown variable as text. */
export function patternText(text: string): string {
  return text.replaceAll(/\$(?:\{([\w:-]+)\})?/g, (found, name: string = '') => {
    const key = name.startsWith('s3:') && !variablesOfS3.includes(name) ? undefined : contextKey(name)
    const isSpelt = aliases.has(name) || name === key?.replace('PrincipalType', 'principaltype')
    return isSpelt ? `\${${key}}` : `\${$}${found.slice(1)}`
  })
}

/** Undefined for an unknown form. Newer MinIO takes a leading `*` for a prefix, and so exports `*` as `**`. */
export function patternOf(resource: string): string | undefined {
  if (resource.startsWith(arnPrefix)) return resource.slice(arnPrefix.length)
  return resource.startsWith('*') ? resource.slice(1) || '*' : undefined
}

/** In MinIO, `?` matches one byte instead of one character. */
export function matchesBytes(pattern: Pattern, text: string, context: Context): boolean {
  const bytes = rawText(text)
  if (bytes === text) return matches(pattern, text, context)
  const resolved = pattern.map((part) =>
    typeof part === 'object' ? (variableValue(part.variable, context) ?? part) : part,
  )
  return matches(
    resolved.map((part) => (typeof part === 'string' ? rawText(part) : part)),
    bytes,
    context,
  )
}
