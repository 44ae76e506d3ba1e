/** JSON requests to a console without a login, on a real cluster. */

import type { Refusal } from '../../src/console/protocol.ts'
import type { LoginKit } from './console.ts'

/** `path` has no `/api/` in front. A refusal is returned, not thrown. */
export async function askConsole<T = object>(
  web: LoginKit,
  method: 'GET' | 'POST',
  path: string,
  fields: object,
): Promise<T & Partial<Refusal>> {
  const query = method === 'GET' ? `?${new URLSearchParams({ ...fields })}` : ''
  const { body } = await web.page(method, `/api/${path}${query}`, { body: fields })
  return JSON.parse(String(body)) as T & Partial<Refusal>
}
