/** What `holdfast server --systemd` prints last: the commands that come next. */

import { statSync } from 'node:fs'
import { shellWord } from '../../../base/shell-word.ts'
import { dayMs } from '../../../config/options/option.ts'
import { defaultPorts, hostOf, isLoopbackHost } from '../../../model/address.ts'
import { flagsOf, sharedOptionsOf } from '../../../server/start/client-options.ts'
import { readToken } from '../../enrollment/token-file.ts'
import type { ClusterFile } from '../../local/cluster-file.ts'
import type { ServerSettings } from '../settings.ts'
import { tokenPath } from '../setup/init.ts'
import { serverUnit } from './system.ts'

/** The token of `--init`, while it lasts. */
function firstToken(dir: string): string | undefined {
  try {
    return Date.now() - statSync(tokenPath(dir)).mtimeMs < dayMs ? readToken(tokenPath(dir)) : undefined
  } catch {
    return undefined
  }
}

function joinLines({ dir, saved, disks }: ServerSettings, address: string, isTerminal: boolean): string[] {
  const flags = ['--join', address.replace(new RegExp(`:${defaultPorts.meta}$`), ''), '--systemd']
  if (saved['disk'] !== undefined) flags.push('--disk', ...disks)
  // Other output may go to a log, as that of cloud-init does.
  const token = isTerminal ? firstToken(dir) : undefined
  return [
    'Next, on each further machine:',
    `  sudo holdfast server ${[...flags.map(shellWord), ...flagsOf(sharedOptionsOf(saved))].join(' ')}`,
    ...(token === undefined
      ? ['It asks for a token. To print one, run here:', '  sudo holdfast token create']
      : ['It asks for this token, which gives full control and lasts 24 hours:', `  ${token}`]),
  ]
}

const lastSteps = [
  '  sudo holdfast user add NAME --bucket BUCKET --save DIR',
  '  sudo holdfast alert add NAME --format slack',
  '  sudo holdfast master-key export',
]

function stepsOf(settings: ServerSettings, cluster: ClusterFile | undefined, isTerminal: boolean): string[] {
  const address = (cluster?.meta.find(({ pid }) => pid !== 0) ?? cluster?.meta[0])?.address
  if (address === undefined || settings.start === undefined || cluster?.witness !== undefined)
    return ['Next:', '  sudo holdfast status']
  if (isLoopbackHost(hostOf(address))) return ['Next:', '  sudo holdfast address set --name NAME', ...lastSteps]
  if (settings.start === 'init') return joinLines(settings, address, isTerminal)
  const head = 'In a new cluster, when all machines have joined, run on the first:'
  return [head, '  sudo holdfast address set IP --name NAME', ...lastSteps]
}

export function nextSteps(settings: ServerSettings, cluster: ClusterFile | undefined, isTerminal: boolean): string {
  return [`The unit ${serverUnit} runs, and starts at boot.`, '', ...stepsOf(settings, cluster, isTerminal)].join('\n')
}
