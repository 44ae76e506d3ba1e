/** The fields that commands print with --json, to compare the release's command line with the current one. */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { ConnectOptions } from '../../src/main/index.ts'
import type { TestCluster } from '../support/cluster.ts'
import { content } from '../support/content.ts'
import { freePort } from '../support/processes.ts'
import type { Release } from '../support/released.ts'

/** Runs a command that must succeed and resolves to its stdout. */
export type RunCommand = (args: readonly string[]) => Promise<string>

/**
 * In this order they leave the cluster as it was. DIR is a local directory; CHUNK is the id that `chunk put` printed.
 * Repair gets a cap, because its rate limit is otherwise null or a number, depending on recent client traffic.
 */
export const commands020 = `
  mb scratch; put DIR/tree/file scratch/file; put -r DIR/tree scratch/tree; get scratch/file DIR/file
  get -r scratch/tree DIR/got; ls; ls scratch; ls scratch --recursive; stat scratch/file; cp scratch/file scratch/copy
  sync DIR/tree scratch/synced --dry-run; sync DIR/tree scratch/synced; quota set scratch --objects 100; quota ls
  rm scratch/file; rm -r scratch --yes; rb scratch
  chunk put DIR/tree/file; chunk get CHUNK DIR/chunk; chunk stat CHUNK; chunk why CHUNK; chunk rm CHUNK
  status; doctor; fsck; node ls; node show s1; node maintenance s1 --for 1m --yes; node activate s1; meta ls; upgrade
  deletes status; scrub status; scrub pause; scrub resume; repair set --rate 1GiB; repair status; repair pause
  repair resume; repair set --preset balanced; repair set --rate none; incident ls; balance plan; balance on; balance off
  backup DIR/meta.hfb; backup --verify DIR/meta.hfb`

/** These also need the data of released-features.ts, and a replication rule for `scratch-mirror`. */
export const commands030 = `${commands020}
  mb scratch; bucket versioning scratch on; bucket encryption scratch on; bucket feed scratch on
  bucket lock scratch --mode GOVERNANCE --days 1 --yes; bucket show scratch; erasure set scratch 2+2; erasure off scratch
  webhook add hook --url HOOK --bucket scratch; webhook pause hook; webhook ls; webhook resume hook; webhook rm hook; rb scratch
  bucket lifecycle history; ls history --versions; stat ledgers/compliance; stat secrets/cluster; stat cold/coded
  erasure status; erasure status cold; gateway ls; whoami; security status
  user add guest; key add guest; key ls; grant guest read history; policy attach no-drafts guest; user ls; policy ls
  policy get no-drafts; policy check guest s3:GetObject history/plan; policy detach no-drafts guest; user rm guest
  volume create one --size 1MiB; volume resize one --size 2MiB; volume snapshot one now; volume clone one@now two
  volume export two DIR/image; volume import DIR/image three; volume ls; volume info two
  volume rm three; volume rm two; volume rm one@now; volume rm one
  replication ls; replication status scratch-mirror; replication verify scratch-mirror
  replication conflicts scratch-mirror; replication pause scratch-mirror; replication resume scratch-mirror`

/** For a cluster of `holdfast server`. */
export const commands040 =
  'status; machine ls; token ls; meta ls; node ls; deletes status; upgrade; backup DIR/meta.hfb'

/** Without a cap, this field is a number only after recent client traffic. `repair set --rate 1GiB` shows its type. */
const typedByTraffic = 'repair set --rate none .budget: number'

/** One line for each field, with its type. Any type fits null, so a null field gets the line without a type only. */
function fieldsOf(value: unknown, path: string): string[] {
  if (value === null) return [path]
  if (Array.isArray(value)) return [path, `${path}: list`, ...value.flatMap((item) => fieldsOf(item, `${path}[]`))]
  if (typeof value !== 'object') return [path, `${path}: ${typeof value}`]
  return [path, ...Object.entries(value).flatMap(([name, item]) => fieldsOf(item, `${path}.${name}`))]
}

export async function jsonFields(run: RunCommand, commands: string, directory: string): Promise<Set<string>> {
  await mkdir(join(directory, 'tree'), { recursive: true })
  await writeFile(join(directory, 'tree/file'), content(1, 20_000))
  const fields = new Set<string>()
  let chunk = ''
  // No event is sent there: the webhook's bucket stays empty.
  const hook = `http://127.0.0.1:${await freePort()}/`
  for (const command of commands.trim().split(/\s*[;\n]\s*/)) {
    const args = command.split(' ').map((word) =>
      word
        .replace('CHUNK', chunk)
        .replace('HOOK', hook)
        .replace('DIR', () => directory),
    )
    const printed = JSON.parse(await run([...args, '--json'])) as { id: string }
    if (command.startsWith('chunk put')) chunk = printed.id
    for (const field of fieldsOf(printed, `${command} `)) fields.add(field)
  }
  fields.delete(typedByTraffic)
  return fields
}

/** The release's command line in this process, which is much faster than a process for each command. */
export async function releasedCommands(
  release: Release,
  { meta, security }: Pick<TestCluster, 'meta' | 'security'>,
): Promise<RunCommand> {
  type Cli = { runCli(args: readonly string[], surroundings: object, options: object): Promise<number> }
  type Backup = { addBackupCommands(program: unknown, surroundings: object): void }
  const cli = await release.load<Cli>('cli/cli')
  const backup = await release.load<Backup>('main/commands/backup-commands')
  return async (args) => {
    let [out, err] = ['', '']
    const surroundings = {
      // A command may name a second cluster.
      connect: async (options: ConnectOptions) =>
        await release.connect(options.meta === undefined ? { ...options, ...security, meta } : options),
      stdout: { write: (text: string) => (out += text) },
      stderr: { write: (text: string) => (err += text) },
      writeOut: async (bytes: Uint8Array) => void (out += Buffer.from(bytes).toString()),
      recentLogs: () => [],
      onInterrupt: () => () => undefined,
    }
    const extend = (program: unknown): void => backup.addBackupCommands(program, surroundings)
    const code = await cli.runCli(args, surroundings, { version: 'released', extend })
    expect(code, `holdfast ${args.join(' ')}: ${err}${out}`).to.equal(0)
    return out
  }
}
