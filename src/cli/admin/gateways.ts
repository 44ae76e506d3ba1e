/** `gateway`: lists the S3 gateways that the cluster knows, and forgets one that is down. */

import type { Command } from 'commander'
import type { GatewayStatus } from '../../sdk/api/gateway-types.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { showTime, table } from '../format.ts'

/** Also used by `status`. */
export function showGateways(gateways: readonly GatewayStatus[]): string {
  const rows = gateways.map(({ id, address, state, sinceMs, version, machine = '-' }) => [
    id,
    address,
    state === 'up' ? state : 'DOWN',
    showTime(sinceMs),
    version,
    machine,
  ])
  return table(['GATEWAY', 'ADDRESS', 'STATE', 'SINCE (UTC)', 'VERSION', 'MACHINE'], rows)
}

export function addGatewayCommands(program: Command, surroundings: Surroundings): void {
  const gateway = program.command('gateway').description('list the S3 gateways, and forget one that is down')
  withCommon(gateway.command('ls'))
    .description('list the S3 gateways with their address, state, version and machine')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const gateways = await run.store.admin.gateways.list(run.limits)
        run.result({ gateways }, gateways.length === 0 ? 'no gateway has registered' : showGateways(gateways))
      }),
    )
  withCommon(gateway.command('forget <id>'))
    .description('remove a gateway that is down from the status; otherwise that happens after an hour')
    .action((id: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        await run.store.admin.gateways.forget(id, run.limits)
        run.result({ id, forgotten: true }, `gateway ${id} is forgotten`)
      }),
    )
}
