/** Declares `holdfast server`. */

import type { Command } from 'commander'
import type { Surroundings } from '../../cli/context.ts'
import { examples } from '../../cli/format.ts'
import { serverOptions } from '../../config/options/server.ts'
import { switchOf } from '../../config/values.ts'
import { declareService, type Service } from '../service/command.ts'

function serverService(surroundings: Surroundings): Service {
  return {
    options: serverOptions,
    survivesHangup: true,
    run: async (start) =>
      switchOf(start.values, 'systemd')
        ? (await import('./systemd/command.ts')).runUnderSystemd(start, surroundings)
        : (await import('./run.ts')).runServer(start),
  }
}

const presetHelp = `
The same command restarts a machine, and so does --data alone. With --init,
HOLDFAST_ROOT_ACCESS_KEY and HOLDFAST_ROOT_SECRET_KEY (or each with _FILE) set
the first key, or else MINIO_ROOT_USER and MINIO_ROOT_PASSWORD do.
HOLDFAST_BUCKETS=a,b creates buckets.`

export function addServerCommand(program: Command, surroundings: Surroundings): void {
  const command = program
    .command('server')
    .description('run one machine of a secure cluster: its disks, S3, the console and, if chosen, a meta node')
  declareService(command, serverService(surroundings), surroundings)
    .addHelpText('after', presetHelp)
    .addHelpText(
      'after',
      examples(
        'holdfast server --init --systemd --disk /disks/a /disks/b',
        'holdfast server --join 10.0.0.1 --systemd --disk /disks/a /disks/b',
        'holdfast server --init --single --s3-tls off',
        'holdfast server --restore --from https://s3.example/vault --master-key-file master.key --disk /disks/a',
      ),
    )
}
