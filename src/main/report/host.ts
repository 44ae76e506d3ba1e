/** What a bug report says about the machine. Only child processes touch the data disks, because one may hang. */

import { execFile } from 'node:child_process'
import * as os from 'node:os'
import type { Environment } from '../../config/environment.ts'
import { recentLines, textOf } from './directory.ts'

const commandMs = 5000
const secretName = /SECRET|PASSWORD|TOKEN|MASTER_KEY|HEADERS|WEBHOOK_ENDPOINT/

/** The output, or why there is none. */
function outputOf(program: string, args: readonly string[]): Promise<string[]> {
  return new Promise((resolve) => {
    const child = execFile(program, args, { maxBuffer: 4 * 1024 * 1024 }, (error, stdout) => {
      clearTimeout(timer)
      resolve(error !== null && stdout === '' ? [`${program} failed (${error.code})`] : recentLines(stdout))
    })
    const timer = setTimeout(() => {
      child.kill('SIGKILL')
      resolve([`${program} did not end within ${commandMs / 1000} s`])
    }, commandMs)
  })
}

/** The server's own output, which says why it does not start. */
export function unitJournal(): Promise<string[]> {
  return outputOf('journalctl', [
    '--unit=holdfast-server',
    '--lines=300',
    '--output=short-iso',
    '--no-pager',
    '--quiet',
  ])
}

export async function hostFacts(): Promise<object> {
  return {
    name: os.hostname(),
    system: /^PRETTY_NAME="?([^"\n]*)/m.exec(textOf('/etc/os-release') || textOf('/usr/lib/os-release'))?.[1],
    kernel: `${os.type()} ${os.release()} ${os.arch()}`,
    cpu: os.cpus()[0]?.model,
    cores: os.availableParallelism(),
    load: os.loadavg(),
    memoryBytes: os.totalmem(),
    freeMemoryBytes: os.freemem(),
    uptimeSeconds: Math.round(os.uptime()),
    pressure: Object.fromEntries(
      ['cpu', 'io', 'memory'].map((name) => [name, textOf(`/proc/pressure/${name}`).trim()]),
    ),
    // The options of a network filesystem can hold a credential.
    mounts: textOf('/proc/self/mounts')
      .split('\n')
      .filter((line) => line.startsWith('/dev/')),
    filesystems: await outputOf('df', ['-PklT']),
  }
}

/** The variables of this command and of the server. A value is shown only if it is a number with its unit, or a switch. */
export function variablesOf(environment: Environment, serverPid: number): { shown: string[]; secrets: string[] } {
  const assignments = [
    ...Object.entries(environment).map(([name, value]) => `${name}=${value ?? ''}`),
    ...textOf('/etc/holdfast/server.env').split('\n'),
    ...textOf(`/proc/${serverPid}/environ`).split('\0'),
  ]
  const [shown, secrets] = [new Set<string>(), [] as string[]]
  for (const assignment of assignments) {
    const [, name = '', , value = ''] =
      /^((?:HOLDFAST|OTEL|NODE|UV|MINIO_NOTIFY)_\w+|(?:HTTPS?|NO)_PROXY|(?:https?|no)_proxy)=(["']?)(.*)\2$/s.exec(
        assignment,
      ) ?? []
    if (name === '') continue
    if (secretName.test(name) && !name.endsWith('_FILE')) secrets.push(value)
    const isPlain = !secretName.test(name) && /^([\d.]{1,12}[a-z%/]{0,5}|on|off|true|false)$/i.test(value)
    shown.add(isPlain ? `${name}=${value}` : `${name} is set`)
  }
  return { shown: [...shown].sort(), secrets }
}
