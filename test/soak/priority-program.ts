/**
 * Preloaded into each process of a soak. Five machines share the host's cores, so the work that can wait gives way to the
 * processes with deadlines below a second. A burst of commands and backups would otherwise depose a leader.
 *
 * It sets the nice value of the process's session, which is what Linux schedules where autogroups are on.
 */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'

const path = '/proc/self/autogroup'

function niceOf(command: string, machine: string | undefined): number {
  // The second site has no elections.
  if (command === 'meta' && machine !== 'second') return 0
  return ['meta', 'storage', 's3', 'server', 'nbd'].includes(command) ? 5 : 10
}

const leadsSession = (): boolean =>
  /^NSsid:.*\b(\d+)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1] === `${process.pid}`

if (isMainThread && existsSync(path) && leadsSession())
  writeFileSync(path, String(niceOf(process.argv[2] ?? '', process.env['SOAK_MACHINE'])))
