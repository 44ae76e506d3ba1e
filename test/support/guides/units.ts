/**
 * Stands in for systemd on one machine. It runs the installed units with their ExecStart, User, Environment,
 * EnvironmentFile, StateDirectory, WorkingDirectory, UMask and Restart. Of their sandbox it applies only ProtectSystem.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { childrenOf } from '../../../bench/lib/usage.ts'
import { quoted } from '../../../src/drills/schedule.ts'
import type { Program } from '../endpoint/network.ts'
import { type Host, systemPath } from './host.ts'

type Settings = ReadonlyMap<string, readonly string[]>

interface Unit {
  readonly runs: Program[]
  /** Aborts when the unit must not restart any more. */
  readonly stopping: AbortController
}

const folder = '/etc/systemd/system'

function wordsOf(line: string): string[] {
  return (line.match(/(?:'[^']*'|"[^"]*"|\S)+/g) ?? []).map((word) => word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'))
}

function assignmentsOf(text: string): [string, string][] {
  const lines = text.replace(/\\\n/g, ' ').matchAll(/^(\w+)=(.*)/gm)
  return [...lines].map(({ 1: name = '', 2: value = '' }) => [name, value])
}

export class Units {
  readonly #host: Host
  readonly #units = new Map<string, Unit>()

  constructor(host: Host) {
    this.#host = host
  }

  #read(path: string): string {
    return readFileSync(this.#host.outside(path), 'utf8')
  }

  #settings(name: string): Settings {
    const [, template = name, instance = ''] = /^(.*@)(.*)/.exec(name) ?? []
    const overrides = `${folder}/${name}.service.d`
    const more = existsSync(this.#host.outside(overrides)) ? readdirSync(this.#host.outside(overrides)).sort() : []
    const paths = [`${folder}/${template}.service`, ...more.map((file) => `${overrides}/${file}`)]
    const specifiers: Record<string, string> = {
      i: instance,
      m: this.#read('/etc/machine-id').trim(),
      H: this.#host.machine.name,
      '%': '%',
    }
    const settings = new Map<string, string[]>()
    for (const [key, value] of assignmentsOf(paths.map((path) => this.#read(path)).join('\n'))) {
      const expanded = value.replace(/%(.)/g, (all, letter: string) => specifiers[letter] ?? all)
      settings.set(key, value === '' ? [] : [...(settings.get(key) ?? []), expanded])
    }
    return settings
  }

  #environment(settings: Settings): Map<string, string> {
    const files = (settings.get('EnvironmentFile') ?? [])
      .filter((path) => !path.startsWith('-') || existsSync(this.#host.outside(path.slice(1))))
      .map((path) => this.#read(path.replace(/^-/, '')))
    const inUnit = assignmentsOf((settings.get('Environment') ?? []).flatMap(wordsOf).join('\n'))
    const inFiles = files
      .flatMap(assignmentsOf)
      .map(([name, value]) => [name, value.replace(/^(["'])(.*)\1$/, '$2')] as const)
    return new Map([['PATH', systemPath], ['HOLDFAST_CORES', '2'], ...inUnit, ...inFiles])
  }

  #spawn(settings: Settings): Program {
    const one = (key: string): string | undefined => settings.get(key)?.at(-1)
    const environment = this.#environment(settings)
    const command = wordsOf(one('ExecStart') ?? '').flatMap((word) =>
      /^\$\w+$/.test(word)
        ? wordsOf(environment.get(word.slice(1)) ?? '')
        : word.replace(/\$\$|\$\{(\w+)\}/g, (_, name?: string) =>
            name === undefined ? '$' : (environment.get(name) ?? ''),
          ),
    )
    const user = one('User') ?? 'root'
    const states = wordsOf(one('StateDirectory') ?? '').map((path) => `/var/lib/${path}`)
    const script = [
      ...states.map((path) => `install -d -o ${user} -g ${user} -m ${one('StateDirectoryMode') ?? '0755'} ${path}`),
      ...(one('ProtectSystem') === undefined ? [] : ['mount --bind -o ro /usr /usr', 'mount --bind -o ro /etc /etc']),
      `cd ${one('WorkingDirectory') ?? '/'}`,
      `umask ${one('UMask') ?? '0022'}`,
      `exec setpriv --reuid=${user} --regid=${user} --init-groups env -i HOME=~${user} ${quoted([...environment].map((pair) => pair.join('=')))} "$@"`,
    ]
    return this.#host.machine.spawn([
      'unshare',
      '--mount',
      '--propagation=slave',
      'bash',
      '-ec',
      script.join('\n'),
      'bash',
      ...command,
    ])
  }

  async #supervise(name: string, { runs, stopping: { signal } }: Unit): Promise<void> {
    while (!signal.aborted) {
      const settings = this.#settings(name)
      const program = this.#spawn(settings)
      runs.push(program)
      const code = await program.ended
      const isPrevented = wordsOf(settings.get('RestartPreventExitStatus')?.join(' ') ?? '').includes(String(code))
      const restart = settings.get('Restart')?.at(-1)
      if (isPrevented || !(restart === 'always' || (restart === 'on-failure' && code !== 0))) return
      await sleep(Number(settings.get('RestartSec')?.at(-1) ?? 0.1) * 1000, undefined, { signal }).catch(
        () => undefined,
      )
    }
  }

  #start(name: string): void {
    const before = this.#units.get(name)
    if (before?.stopping.signal.aborted === false) return
    // Throws for a missing unit or EnvironmentFile.
    this.#environment(this.#settings(name))
    const unit = { runs: before?.runs ?? [], stopping: new AbortController() }
    this.#units.set(name, unit)
    this.#supervise(name, unit).then(
      () => unit.stopping.abort(),
      () => unit.stopping.abort(),
    )
  }

  async #stop(name: string): Promise<void> {
    const unit = this.#units.get(name)
    unit?.stopping.abort()
    const program = unit?.runs.at(-1)
    if (program?.isRunning !== true) return
    // nsenter, a shell, and then the unit's main process.
    const main = childrenOf(program.child.pid!).flatMap(childrenOf)
    if (this.#settings(name).get('KillMode')?.at(-1) === 'mixed') for (const pid of main) process.kill(pid, 'SIGTERM')
    else program.signal('SIGTERM')
    await program.ended
  }

  /** Resolves to the output. Throws for what the guides do not need. */
  async systemctl(args: readonly string[]): Promise<string> {
    const flags = args.filter((word) => word.startsWith('-'))
    const [verb = '', ...names] = args
      .filter((word) => !word.startsWith('-'))
      .map((word) => word.replace(/\.service$/, ''))
    const now = flags.includes('--now')
    const signal = flags.find((flag) => flag.startsWith('--signal='))?.slice('--signal='.length) ?? 'SIGTERM'
    if (verb === 'show' && flags.includes('--property=MainPID')) {
      const program = this.#units.get(names[0] ?? '')?.runs.at(-1)
      return `${program?.isRunning === true ? program.child.pid : 0}\n`
    }
    if (!/^(daemon-reload|reenable|enable|disable|start|stop|restart|kill)$/.test(verb))
      throw new Error(`no stand-in for ${verb}`)
    for (const name of names) {
      this.#settings(name)
      if (verb === 'kill')
        this.#units
          .get(name)
          ?.runs.at(-1)
          ?.signal(signal as NodeJS.Signals)
      if (verb === 'stop' || verb === 'restart' || (verb === 'disable' && now)) await this.#stop(name)
      if (verb === 'start' || verb === 'restart' || (verb === 'enable' && now)) this.#start(name)
    }
    return ''
  }

  /** The end of the output of each run of one unit, or of all. */
  journal(name?: string): string {
    const units = [...this.#units].filter(([one]) => name === undefined || one === name)
    return units.flatMap(([, { runs }]) => runs.map(({ output }) => output)).join('')
  }

  /** Call before the machine stops. */
  end(): void {
    for (const { stopping } of this.#units.values()) stopping.abort()
  }
}
