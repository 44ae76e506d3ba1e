/**
 * Request checks for the console. Another site open in the same browser must be unable to read or act, with or without
 * a login. The console's own page and non-browser clients are allowed.
 *
 * - DNS rebinding: a foreign name that resolves to this machine appears in `Host`. IP addresses and `localhost` cannot
 *   be rebound and are accepted. Other names must be allowed explicitly, unless the console has both HTTPS and a
 *   login. A foreign name then fails the browser's certificate check, and has no session cookie.
 * - Cross-site requests: browsers identify the requesting page in `Origin` and `Sec-Fetch-Site`. Only the console's
 *   page and links to it are accepted. A POST must also be JSON. An HTML form can send neither that nor a PUT.
 */

import { isIP } from 'node:net'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { WebRequest } from '../ports/web.ts'

/** Strips the port and IPv6 brackets from a `Host` header. */
function nameOf(host: string): string {
  const match = /^(?:\[([0-9a-f:.]+)\]|([^:[\]]+))(?::\d{1,5})?$/i.exec(host)
  return (match?.[1] ?? match?.[2] ?? '').toLowerCase()
}

/** Host names that browsers may use, besides IP addresses and localhost. `any` needs both HTTPS and a login. */
export type AllowedNames = ReadonlySet<string> | 'any'

/** Undefined if the console answers to this `Host` header. */
export function hostRefusal(host: string, names: AllowedNames): StoreError | undefined {
  const name = nameOf(host)
  const isName = /^\w[\w.-]{0,252}$/.test(name)
  if (isIP(name) > 0 || name === 'localhost' || (names === 'any' ? isName : name !== '' && names.has(name)))
    return undefined
  const advice = `use its IP address. If the name is yours, start it with "holdfast console --name ${isName ? name : 'NAME'}"`
  return refused(`the console does not answer to the name ${quote(host)}: ${advice}`)
}

/** Throws CONDITION_FAILED for a rejected request. `publicUrl` is accepted as the origin, because a proxy may replace `Host`. */
export function checkCaller(
  { method, path, headers }: Pick<WebRequest, 'method' | 'path' | 'headers'>,
  names: AllowedNames,
  isTlsOnly = false,
  publicUrl = '',
): void {
  const { host = '', origin } = headers
  const ofHost = hostRefusal(host, names)
  if (ofHost !== undefined) throw ofHost
  const isOwn = origin === `https://${host}` || (origin === `http://${host}` && !isTlsOnly)
  if (origin !== undefined && !isOwn && (origin !== publicUrl || publicUrl === '')) {
    const advice = 'a proxy must pass the Host header on, or be named with "holdfast address set --console-url URL"'
    throw refused(`requests from origin ${quote(origin)} are not allowed: ${advice}`)
  }
  const site = headers['sec-fetch-site']
  const foreign = site === 'cross-site' || site === 'same-site'
  const opened = method === 'GET' && headers['sec-fetch-mode'] === 'navigate' && !path.startsWith('/api/')
  if (foreign && !opened) throw refused('cross-site requests are not allowed')
  if (method !== 'GET' && method !== 'PUT' && !/^application\/json\b/i.test(headers['content-type'] ?? '')) {
    throw refused('requests other than GET and PUT must have content type application/json')
  }
}

function refused(message: string): StoreError {
  return new StoreError('CONDITION_FAILED', message)
}
