/**
 * A real Kubernetes control plane: etcd, the API server, the controllers and the scheduler. On loopback it has no kubelet,
 * so its pods are admitted and scheduled, but never run. In a private network, machines can join it: see cluster.ts.
 */

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { testAuthority } from '../certificates.ts'
import { freePort, until } from '../processes.ts'
import { type Namespace, routerAddress } from './network.ts'

export const controlPlanePrograms = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler', 'kubectl']

/** The other controllers would evict the pods of machines that are only records. */
const controllersWithoutKubelets = 'statefulset,deployment,replicaset,serviceaccount,persistentvolume-binder,disruption'

/** The address of the Service "kubernetes". */
const serviceAddress = '10.96.0.1'

export class ControlPlane {
  readonly directory: string = mkdtempSync(join(tmpdir(), 'holdfast-kubernetes-'))
  port = 0
  readonly kubeconfig: string = join(this.directory, 'kubeconfig')
  readonly #children: ChildProcess[] = []
  readonly #hub: Namespace | undefined

  /** With `hub`, the router of a `PodNetwork`, all programs run in that namespace. */
  constructor(hub?: Namespace) {
    this.#hub = hub
  }

  #command(program: string, args: readonly string[]): [string, readonly string[]] {
    return this.#hub === undefined ? [program, args] : ['nsenter', this.#hub.enter(program, ...args)]
  }

  /** Creates a file in the directory, and returns its path. */
  write(name: string, content: string | Buffer): string {
    writeFileSync(join(this.directory, name), content)
    return join(this.directory, name)
  }

  /** Nothing of the machine's own Kubernetes or proxy settings reaches a program. */
  get #environment(): NodeJS.ProcessEnv {
    return { PATH: process.env['PATH'], HOME: this.directory, KUBECONFIG: this.kubeconfig }
  }

  #spawn(program: string, flags: Readonly<Record<string, string>>): void {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    this.startProgram(program, args)
  }

  /** The program runs until `stop`. */
  startProgram(program: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): void {
    const log = openSync(join(this.directory, `${basename(program)}.log`), 'w')
    const env = { ...this.#environment, ...variables }
    const child = spawn(...this.#command(program, args), { stdio: ['ignore', log, log], env })
    process.once('exit', () => child.kill('SIGKILL'))
    this.#children.push(child)
  }

  async start(): Promise<void> {
    const etcdPort = await freePort()
    const etcd = `http://127.0.0.1:${etcdPort}`
    this.#spawn('etcd', {
      'data-dir': join(this.directory, 'etcd'),
      'listen-client-urls': etcd,
      'advertise-client-urls': etcd,
      'listen-peer-urls': `http://127.0.0.1:${etcdPort + 1000}`,
    })
    await this.#startApiServer(etcd)
    const flags = { kubeconfig: this.kubeconfig, 'secure-port': '0', 'leader-elect': 'false' }
    const controllers = this.#hub === undefined ? controllersWithoutKubelets : '*'
    this.#spawn('kube-controller-manager', {
      ...flags,
      controllers,
      'root-ca-file': join(this.directory, 'ca.crt'),
      // It would create the default under /usr/libexec.
      'flex-volume-plugin-dir': join(this.directory, 'volume-plugins'),
    })
    this.#spawn('kube-scheduler', flags)
  }

  async #startApiServer(etcd: string): Promise<void> {
    this.port = await freePort()
    const address = this.#hub === undefined ? '127.0.0.1' : routerAddress
    const { ca, cert, key } = await (await testAuthority()).issue('meta', 'api', { hosts: [address, serviceAddress] })
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const signingKey = this.write('tokens.key', privateKey.export({ type: 'sec1', format: 'pem' }))
    const token = randomUUID()
    const cluster = { server: `https://${address}:${this.port}`, 'certificate-authority': this.write('ca.crt', ca) }
    const kubeconfig = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test', namespace: 'store' } }],
      'current-context': 'test',
    }
    writeFileSync(this.kubeconfig, JSON.stringify(kubeconfig), { mode: 0o600 })
    this.#spawn('kube-apiserver', {
      'etcd-servers': etcd,
      'bind-address': address,
      'advertise-address': address,
      // A Service cannot have a loopback address as its endpoint.
      'endpoint-reconciler-type': this.#hub === undefined ? 'none' : 'lease',
      'kubelet-preferred-address-types': 'InternalIP',
      'secure-port': String(this.port),
      'tls-cert-file': this.write('api.crt', cert),
      'tls-private-key-file': this.write('api.key', key),
      'token-auth-file': this.write('tokens.csv', `${token},admin,admin,system:masters\n`),
      'authorization-mode': 'RBAC',
      'service-account-issuer': cluster.server,
      'service-account-key-file': signingKey,
      'service-account-signing-key-file': signingKey,
      'service-cluster-ip-range': '10.96.0.0/24',
      // No kubelet would remove the taint of a new machine.
      'disable-admission-plugins': 'TaintNodesByCondition',
    })
    await until('the API server', () => this.kubectl('get', '--raw', '/readyz')).catch((error: Error) => {
      const log = readFileSync(join(this.directory, 'kube-apiserver.log'), 'utf8')
      throw new Error(`${error.message}\n${log.slice(-3000)}`)
    })
  }

  /** Returns stdout. Rejects with stderr. */
  run(program: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
    return new Promise((resolve, reject) => {
      execFile(
        ...this.#command(program, args),
        { env: { ...this.#environment, ...variables } },
        (error, stdout, stderr) => {
          if (error === null) resolve(stdout)
          else reject(new Error(stderr || stdout || error.message))
        },
      )
    })
  }

  kubectl(...args: string[]): Promise<string> {
    return this.run('kubectl', args)
  }

  async create(items: readonly object[]): Promise<void> {
    await this.kubectl(
      'create',
      '-f',
      this.write('list.json', JSON.stringify({ apiVersion: 'v1', kind: 'List', items })),
    )
  }

  async list<Item>(kind: string): Promise<Item[]> {
    return (JSON.parse(await this.kubectl('get', kind, '-o', 'json')) as { items: Item[] }).items
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')))
    rmSync(this.directory, { recursive: true, force: true })
  }
}
