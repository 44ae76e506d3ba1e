/** `security`: shows and sets the cluster's security mode. */

import { Argument, type Command } from 'commander'
import type { SecurityStatus } from '../../sdk/api/access-types.ts'
import { type CommonOptions, orApplied, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, showTime, table } from '../format.ts'

function headline({ mode, recorded }: Pick<SecurityStatus, 'mode' | 'recorded'>): string {
  if (recorded) return 'mode required, recorded: every node enforces it, and none starts without a certificate'
  if (mode === 'required') return 'mode required, not recorded: that needs cluster version 3 ("holdfast upgrade")'
  if (mode === 'permissive') {
    return 'mode permissive: calls without credentials may do everything until "holdfast security set required"'
  }
  return 'mode off: nothing is encrypted or checked ("holdfast help processes/securing-an-open-cluster")'
}

function showSecurity(status: SecurityStatus): string {
  const nodes = status.nodes.map(({ node, role, mode, certificateExpiresMs }) => [
    node,
    role,
    mode ?? 'no answer',
    certificateExpiresMs === null ? '-' : showTime(certificateExpiresMs),
  ])
  const parts = [headline(status), table(['NODE', 'ROLE', 'MODE', 'CERTIFICATE EXPIRES (UTC)'], nodes)]
  if (status.anonymous.length > 0) {
    const rows = status.anonymous.map(({ host, calls, lastMs }) => [host, String(calls), showTime(lastMs)])
    parts.push(table(['HOST WITHOUT CREDENTIALS', 'CALLS', 'LAST CALL (UTC)'], rows, ['CALLS']))
  }
  if (status.revoked.length > 0) {
    const rows = status.revoked.map(({ node, role, revokedMs }) => [node, role, showTime(revokedMs)])
    parts.push(table(['REVOKED NODE', 'ROLE', 'CERTIFICATES ISSUED UP TO (UTC)'], rows))
  }
  return parts.join('\n\n')
}

export function addSecurityCommands(program: Command, surroundings: Surroundings): void {
  const security = program.command('security').description('show and set the security mode of the cluster')
  withCommon(security.command('status'))
    .description('show the mode and certificate of each node, and who calls without credentials')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.access.security.status(run.limits)
        run.result(status, showSecurity(status))
      }),
    )
  withCommon(security.command('set'))
    .description('make all nodes require TLS and credentials, or go back to permissive')
    .addArgument(new Argument('<mode>', 'the new mode').choices(['required', 'permissive']))
    .option('--force', 'require credentials although nodes or recent callers would be locked out')
    .addHelpText('after', examples('holdfast security set required', 'holdfast security set permissive'))
    .action((mode: 'required' | 'permissive', flags: CommonOptions & { force?: boolean }) =>
      runWithStore(surroundings, flags, async (run) => {
        const setting = run.store.access.security.setMode(mode, { ...run.limits, force: flags.force === true })
        const known = { mode, recorded: mode === 'required' }
        const status = await orApplied(run, setting, known, headline(known))
        // The table of nodes is left out: they apply the change with their next heartbeat.
        run.result(status, headline(status))
      }),
    )
}
