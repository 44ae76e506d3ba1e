/** Tells the operator what SDKs need when their endpoint has a DNS name. */

import { isDnsName, virtualHostCommand } from '../../model/endpoint/names.ts'
import { type Run, warn } from '../context.ts'

export async function adviseOnVirtualHost(run: Run, host: string): Promise<void> {
  if (!isDnsName(host)) return
  // The caller's change is made, so a failure here must not end the command.
  const { virtualHost } = await run.store.admin.defaults.get(run.limits).catch(() => ({ virtualHost: true }))
  const steps = `add a DNS record for *.${host}${virtualHost ? '' : ` and run "${virtualHostCommand}"`}`
  const advice = host.includes('.') ? `: ${steps}, or set` : ', which no certificate can name: set'
  warn(run.surroundings, `most SDKs call BUCKET.${host}${advice} them to path style`)
}
