/** The fields that commands print with --json, to compare the release's command line with the current one. */

import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../support/content.ts'
import { importFrom, type Release } from '../support/released.ts'

/** Runs a command that must succeed and resolves to its stdout. */
export type RunCommand = (args: readonly string[]) => Promise<string>

/** In this order they leave the cluster as it was. DIR is a local directory; CHUNK is the id that `chunk put` printed. */
const commands = `
  mb scratch; put DIR/tree/file scratch/file; put -r DIR/tree scratch/tree; get scratch/file DIR/file
  get -r scratch/tree DIR/got; ls; ls scratch; ls scratch --recursive; stat scratch/file; cp scratch/file scratch/copy
  sync DIR/tree scratch/synced --dry-run; sync DIR/tree scratch/synced; quota set scratch --objects 100; quota ls
  rm scratch/file; rm -r scratch --yes; rb scratch
  chunk put DIR/tree/file; chunk get CHUNK DIR/chunk; chunk stat CHUNK; chunk why CHUNK; chunk rm CHUNK
  status; doctor; fsck; node ls; node show s1; node maintenance s1 --for 1m --yes; node activate s1; meta ls; upgrade
  deletes status; scrub status; scrub pause; scrub resume; repair status; repair pause; repair resume
  repair set --preset balanced; incident ls; balance plan; balance on; balance off
  backup DIR/meta.hfb; backup --verify DIR/meta.hfb`

/** One line for each field, with its type. Any type fits null, so a null field gets the line without a type only. */
function fieldsOf(value: unknown, path: string): string[] {
  if (value === null) return [path]
  if (Array.isArray(value)) return [path, `${path}: list`, ...value.flatMap((item) => fieldsOf(item, `${path}[]`))]
  if (typeof value !== 'object') return [path, `${path}: ${typeof value}`]
  return [path, ...Object.entries(value).flatMap(([name, item]) => fieldsOf(item, `${path}.${name}`))]
}

export async function jsonFields(run: RunCommand, directory: string): Promise<Set<string>> {
  await mkdir(join(directory, 'tree'), { recursive: true })
  await writeFile(join(directory, 'tree/file'), content(1, 20_000))
  const fields = new Set<string>()
  let chunk = ''
  for (const command of commands.trim().split(/\s*[;\n]\s*/)) {
    const args = command.split(' ').map((word) => word.replace('CHUNK', chunk).replace('DIR', () => directory))
    const printed = JSON.parse(await run([...args, '--json'])) as { id: string }
    if (command.startsWith('chunk put')) chunk = printed.id
    for (const field of fieldsOf(printed, `${command} `)) fields.add(field)
  }
  return fields
}

/** The release's command line in this process, which is much faster than a process for each command. */
export async function releasedCommands(release: Release, meta: readonly string[]): Promise<RunCommand> {
  type Cli = { runCli(args: readonly string[], surroundings: object, options: object): Promise<number> }
  type Backup = { addBackupCommands(program: unknown, surroundings: object): void }
  const cli = await importFrom<Cli>(release.root, 'faces/cli/cli')
  const backup = await importFrom<Backup>(release.root, 'main/backup-commands')
  return async (args) => {
    let [out, err] = ['', '']
    const surroundings = {
      connect: async (options: object) => await release.connect({ ...options, meta }),
      stdout: { write: (text: string) => (out += text) },
      stderr: { write: (text: string) => (err += text) },
      writeOut: async (bytes: Uint8Array) => void (out += Buffer.from(bytes).toString()),
      recentLogs: () => [],
      onInterrupt: () => () => undefined,
    }
    const extend = (program: unknown): void => backup.addBackupCommands(program, surroundings)
    const code = await cli.runCli(args, surroundings, { version: '0.2.0', extend })
    expect(code, `holdfast ${args.join(' ')}: ${err}${out}`).to.equal(0)
    return out
  }
}
