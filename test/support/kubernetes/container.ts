/**
 * Runs a container of the chart without a container engine: as process 1, with the pod's user and no capabilities, in a
 * root filesystem that has this build where deploy/Dockerfile puts it.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import type { Container, Labels, PodSpec } from './chart.ts'
import type { Namespace } from './network.ts'

const entrypoint = '/usr/local/bin/holdfast'
const imageFiles = ['node_modules', 'dist/src', 'dist/bundle', 'bin', 'docs', 'proto', 'package.json']
const imageEnvironment = { PATH: '/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin', NODE_ENV: 'production' }

/** What the containers of a pod share. */
export interface Sandbox {
  readonly name: string
  readonly labels: Labels
  readonly spec: PodSpec
  readonly network: Namespace
  /** For temporary files. */
  readonly directory: string
  /** The only source of names. */
  readonly hostsFile: string
  volumePath(name: string): string
}

/** The container's variables, with the fields of the pod that they refer to. */
export function environmentOf(container: Container, pod: Pick<Sandbox, 'name' | 'labels' | 'spec'>): Labels {
  const fields: Record<string, string | undefined> = { 'metadata.name': pod.name, 'spec.nodeName': pod.spec.nodeName }
  for (const [name, value] of Object.entries(pod.labels)) fields[`metadata.labels['${name}']`] = value
  return Object.fromEntries(
    container.env.map(({ name, value, valueFrom }) => [
      name,
      value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? '',
    ]),
  )
}

/** The container's command line, after the kubelet has replaced `$(NAME)` and `$$`. */
export function commandOf(container: Container, environment: Labels): string[] {
  return [...(container.command ?? [entrypoint]), ...container.args].map((word) =>
    word.replace(/\$\$|\$\((\w+)\)/g, (found, name?: string) => (name ? (environment[name] ?? found) : '$')),
  )
}

/** Some builds of Node.js load their libraries from ../lib. */
const nodePrefix = dirname(dirname(process.execPath))

type Mount = readonly [source: string, target: string, mode: 'ro' | 'rw']

/** Creates the root directory. Returns it, and a script that mounts everything in it. */
function prepareRoot(container: Container, pod: Sandbox): { root: string; script: string } {
  const base = mkdtempSync(join(pod.directory, 'container-'))
  const [root, programs] = [join(base, 'root'), join(base, 'programs')]
  for (const path of [join(root, 'etc'), join(root, 'proc'), programs]) mkdirSync(path, { recursive: true })
  writeFileSync(join(root, 'etc/nsswitch.conf'), 'hosts: files\n')
  symlinkSync('/opt/holdfast/bin/holdfast', join(programs, 'holdfast'))
  symlinkSync(join('/opt/node', relative(nodePrefix, process.execPath)), join(programs, 'node'))
  const system = ['/usr', '/bin', '/lib', '/lib64'].filter((path) => existsSync(path))
  const mounts: Mount[] = [
    ...system.map((path): Mount => [path, path, 'ro']),
    ...['/dev/null', '/dev/urandom'].map((path): Mount => [path, path, 'rw']),
    [programs, '/usr/local/bin', 'ro'],
    [nodePrefix, '/opt/node', 'ro'],
    [pod.hostsFile, '/etc/hosts', 'ro'],
    ...imageFiles.map((path): Mount => [resolve(path), `/opt/holdfast/${path}`, 'ro']),
    ...container.volumeMounts.map(
      (one): Mount => [pod.volumePath(one.name), one.mountPath, one.readOnly ? 'ro' : 'rw'],
    ),
  ]
  for (const [source, target] of mounts) {
    const isDirectory = statSync(source).isDirectory()
    mkdirSync(isDirectory ? root + target : dirname(root + target), { recursive: true })
    if (!isDirectory) writeFileSync(root + target, '')
  }
  const rootMount: Mount = [root, '', container.securityContext.readOnlyRootFilesystem ? 'ro' : 'rw']
  const lines = [rootMount, ...mounts].map(([from, to, mode]) => `mount -n --bind -o ${mode} '${from}' '${root}${to}'`)
  return { root, script: [...lines, `mount -n -t proc proc '${root}/proc'`, 'exec "$@"'].join('\n') }
}

export class RunningContainer {
  /** The exit code, or -1 after a signal. */
  readonly ended: Promise<number>
  output = ''
  readonly #child: ChildProcess

  /** `command` replaces the container's own, as in "kubectl exec". */
  constructor(container: Container, pod: Sandbox, command?: readonly string[]) {
    const { root, script } = prepareRoot(container, pod)
    const { runAsUser, runAsGroup, fsGroup } = pod.spec.securityContext
    const environment = environmentOf(container, pod)
    const isolate = ['setpriv', '--pdeathsig=KILL', 'unshare', '--mount', '--pid', '--kill-child']
    const changeRoot = ['sh', '-ec', script, 'sh', 'unshare', `--root=${root}`, '--wd=/opt/holdfast']
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`]
    const dropRights = ['setpriv', '--no-new-privs', '--pdeathsig=KILL', '--bounding-set=-all', ...user]
    const program = command ?? commandOf(container, environment)
    const args = pod.network.enter(...isolate, ...changeRoot, ...dropRights, ...program)
    this.#child = spawn('nsenter', args, { env: { ...imageEnvironment, ...environment }, stdio: 'pipe' })
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on('data', (piece: Buffer) => (this.output = (this.output + piece.toString()).slice(-200_000)))
    }
    this.ended = new Promise((done) => this.#child.once('close', (code) => done(code ?? -1)))
  }

  /** Sends SIGTERM to process 1. */
  terminate(): void {
    const { pid, exitCode, signalCode } = this.#child
    if (exitCode !== null || signalCode !== null) return
    const [first] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ')
    if (first) process.kill(Number(first), 'SIGTERM')
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }
}
