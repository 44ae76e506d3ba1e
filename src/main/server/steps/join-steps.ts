/** What this machine's server needs before another machine can join it, and which options that machine needs. */

import { existsSync, realpathSync } from 'node:fs'
import { shellWord } from '../../../base/shell-word.ts'
import type { JoinSteps } from '../../../cli/context.ts'
import { containerProgram } from '../../../drivers/process/container.ts'
import { addressOf, defaultPorts, isLoopbackHost } from '../../../model/address.ts'
import { storagePortOffset } from '../../../model/enrollment/machines.ts'
import { flagsOf, optionsWhere, sharedOptionsOf, withoutAdvertise } from '../../../server/start/client-options.ts'
import type { ServerState } from '../../../server/start/state-file.ts'
import { installedDirectory } from '../../discovery/candidates.ts'
import { clientDirectory } from '../../discovery/machine-server.ts'
import type { ClusterChoice } from '../../find-cluster.ts'
import { clusterDirDefault, readClusterFile } from '../../local/cluster-file.ts'
import { typedCommand } from '../../process/typed-command.ts'
import { openSavedState } from '../state-files.ts'
import { isUnitEnabled } from '../systemd/system.ts'
import { isClosedSingle } from './closed-single.ts'
import { asRoot } from './start-command.ts'

const imageDirectory = '/data'

/** How the server runs decides how it gets other options. */
function runnerOf(dir: string): 'unit' | 'container' | 'terminal' {
  const installed = installedDirectory('/etc')
  if (isUnitEnabled() && existsSync(installed) && realpathSync(installed) === dir) return 'unit'
  // A person may also start a server by hand inside another container.
  const isOwnContainer = dir === imageDirectory || readClusterFile(dir)?.pid === 1
  return containerProgram() !== undefined && isOwnContainer ? 'container' : 'terminal'
}

function opening(dir: string, { options, addresses = [] }: ServerState): Omit<JoinSteps, 'flags'> {
  const runner = runnerOf(dir)
  const listen = String(options['listen'] ?? '0.0.0.0')
  const isEverywhere = listen === '0.0.0.0' || listen === '::'
  const own = isEverywhere || isLoopbackHost(listen) ? addresses : [listen]
  // A container does not know the address of its host.
  const host = (runner !== 'container' && own.length === 1 && own[0]) || 'HOST'
  const kept = withoutAdvertise(options)
  const moved = { advertise: host, ...(!isEverywhere && { listen: host }) }
  const names = kept['s3-name'] === options['s3-name'] ? {} : optionsWhere(kept, (name) => name === 's3-name')
  // --init would reset the other options, and no flag turns --single off.
  const restart = `env HOLDFAST_SINGLE=off ${typedCommand()} server`
  const flags = flagsOf({ ...moved, ...names }).join(' ')
  const all = flagsOf({ ...kept, single: 'off', ...moved }).join(' ')
  const ways = {
    unit: ['Restart it as a full server, with its other options:', asRoot(`${restart} --systemd ${flags}`)],
    terminal: [
      'Stop it, and start it as a full server, with its other options:',
      `${restart} --data ${shellWord(dir)} ${flags}`,
    ],
    container: [
      `Create the container again with the same volumes, the host's network ("network_mode: host", and no "ports"), and this command:`,
      `server --init --data ${shellWord(dir)} ${all}`,
    ],
  } as const
  const [how, command] = ways[runner]
  const port = Number(options['port'] ?? defaultPorts.meta)
  const placeholder = host === 'HOST' ? ' Replace HOST with the address at which they reach it.' : ''
  const lines = [
    'This machine runs with --single, so no other machine can join it yet.',
    how,
    `  ${command}`,
    `The other machines need its ports ${port} and ${port + storagePortOffset}.${placeholder}`,
  ]
  return { lines, address: addressOf(host, port) }
}

/** Undefined unless the command has reached its cluster through the directory of a server. */
export async function joinStepsOf(choice: ClusterChoice, clusterId: string): Promise<JoinSteps | undefined> {
  const dir = realpathSync(clientDirectory(choice, process.env) ?? clusterDirDefault)
  const { exists, current } = await openSavedState(dir)
  if (!exists || readClusterFile(dir)?.clusterId !== clusterId) return undefined
  const flags = flagsOf(sharedOptionsOf(current.options))
  return isClosedSingle(dir, current.options) ? { ...opening(dir, current), flags } : { lines: [], flags }
}
