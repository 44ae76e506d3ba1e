/**
 * Who may speak to the console: a browser that shows its own page, and programs on purpose. Nobody logs in, so a page of somebody
 * else that the same browser shows must neither read nor act.
 *
 * - DNS rebinding: a foreign name that resolves to this machine arrives in `Host`. Addresses and `localhost` cannot be rebound
 * and are taken;
 *   other names only when they were allowed.
 * - Requests across sites: browsers name the page that asks in `Origin` and `Sec-Fetch-Site`; only our own page and links to the
 *   page itself are taken. What changes something has to come as JSON besides, which no form can send.
 */

import { isIP } from 'node:net'
import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { WebRequest } from '../ports/web.ts'

/** `localhost:80` and `[::1]:80` without the port and brackets. */
function nameOf(host: string): string {
  const match = /^(?:\[([0-9a-f:.]+)\]|([^:[\]]+))(?::\d{1,5})?$/i.exec(host)
  return (match?.[1] ?? match?.[2] ?? '').toLowerCase()
}

/** Throws CONDITION_FAILED for a request that is not taken. `names`: hosts that were allowed beside addresses and localhost. */
export function checkCaller({ method, path, headers }: WebRequest, names: ReadonlySet<string>): void {
  const host = headers['host'] ?? ''
  const name = nameOf(host)
  if (name === '' || !(isIP(name) > 0 || name === 'localhost' || names.has(name))) {
    throw refused(`the console does not answer to the name ${quote(host)}: use its address, or start it with --name`)
  }
  const { origin } = headers
  if (origin !== undefined && origin !== `http://${host}` && origin !== `https://${host}`) {
    throw refused(`a page of ${quote(origin)} may not ask the console`)
  }
  const site = headers['sec-fetch-site']
  const foreign = site === 'cross-site' || site === 'same-site'
  const opened = method === 'GET' && headers['sec-fetch-mode'] === 'navigate' && !path.startsWith('/api/')
  if (foreign && !opened) throw refused('another site may not ask the console')
  if (method !== 'GET' && !/^application\/json\b/i.test(headers['content-type'] ?? '')) {
    throw refused('what changes something is asked for as application/json')
  }
}

function refused(message: string): StoreError {
  return new StoreError('CONDITION_FAILED', message)
}
