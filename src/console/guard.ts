/**
 * Request checks for the console. Another site open in the same browser must be unable to read or act, with or without
 * a login. The console's own page and non-browser clients are allowed.
 *
 * - DNS rebinding: a foreign name that resolves to this machine appears in `Host`. IP addresses and `localhost` cannot
 *   be rebound and are accepted. Other names must be allowed explicitly.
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

/** Throws CONDITION_FAILED for a rejected request. `names` lists the explicitly allowed host names. */
export function checkCaller(
  { method, path, headers }: Pick<WebRequest, 'method' | 'path' | 'headers'>,
  names: ReadonlySet<string>,
  isTlsOnly = false,
): void {
  const host = headers['host'] ?? ''
  const name = nameOf(host)
  if (name === '' || !(isIP(name) > 0 || name === 'localhost' || names.has(name))) {
    const advice =
      'use its address, or give the name to "holdfast console --name NAME" or "holdfast server --s3-name NAME"'
    throw refused(`the console does not answer to the name ${quote(host)}: ${advice}`)
  }
  const { origin } = headers
  const isOwn = origin === `https://${host}` || (origin === `http://${host}` && !isTlsOnly)
  if (origin !== undefined && !isOwn) {
    throw refused(`requests from origin ${quote(origin)} are not allowed`)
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
