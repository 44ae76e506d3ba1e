/** A stand-in for the controllers, the kubelet and the cluster DNS. It runs the rendered chart as real processes. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../processes.ts'
import type { Requirement } from '../requires.ts'
import { type Labels, type Manifest, matches, ofKind } from './chart.ts'
import { canCreateNetwork, PodNetwork } from './network.ts'
import { Pod } from './pod.ts'
import { createVolume, projectSecrets } from './volumes.ts'

type Workload = Manifest<'StatefulSet' | 'Deployment'>

export function podRequirements(): Requirement[] {
  return [
    'helm',
    'ip',
    'curl',
    'unshare',
    'nsenter',
    'setpriv',
    { 'permission to create namespaces': canCreateNetwork() },
  ]
}

export class Kubelet {
  readonly network: PodNetwork
  readonly directory: string = mkdtempSync(join(tmpdir(), 'holdfast-pods-'))
  readonly #objects: readonly Manifest[]
  readonly #secrets = new Map<string, Labels>()
  readonly #workloads = new Map<string, Workload>()
  readonly #pods = new Map<string, Pod>()
  readonly #hostsFile = join(this.directory, 'hosts')
  #isDnsFrozen = false

  private constructor(objects: readonly Manifest[], network: PodNetwork) {
    this.#objects = objects
    this.network = network
    for (const { metadata, data = {} } of ofKind(objects, 'Secret')) {
      this.setSecret(metadata.name, Object.fromEntries(Object.entries(data).map(([key, text]) => [key, atob(text)])))
    }
    for (const workload of ofKind(objects, 'StatefulSet', 'Deployment')) {
      // The updater needs an API server.
      if (workload.metadata.name.endsWith('-updater')) continue
      for (let i = 0; i < workload.spec.replicas; i++) this.#workloads.set(`${workload.metadata.name}-${i}`, workload)
    }
    this.#publish()
  }

  static async create(objects: readonly Manifest[]): Promise<Kubelet> {
    return new Kubelet(objects, await PodNetwork.create())
  }

  get pods(): Pod[] {
    return [...this.#pods.values()]
  }

  pod(name: string): Pod {
    const pod = this.#pods.get(name)
    if (pod === undefined) throw new Error(`the pod ${name} does not exist`)
    return pod
  }

  /** Running pods see the new content. */
  setSecret(name: string, data: Labels): void {
    this.#secrets.set(name, data)
    for (const { sandbox } of this.pods) {
      for (const volume of sandbox.spec.volumes) projectSecrets(sandbox.volumePath(volume.name), volume, this.#secrets)
    }
  }

  /** Names keep their addresses, or stay unknown, until `updateDns`. A DNS cache has this effect. */
  freezeDns(): void {
    this.#isDnsFrozen = true
  }

  updateDns(): void {
    this.#isDnsFrozen = false
    this.#publish()
  }

  #publish(): void {
    if (this.#isDnsFrozen) return
    const lines = ['127.0.0.1 localhost']
    for (const { metadata, spec } of ofKind(this.#objects, 'Service')) {
      for (const { sandbox, address, isReady } of this.pods) {
        const workload = this.#workloads.get(sandbox.name)?.spec ?? {}
        const hasName = 'serviceName' in workload && workload.serviceName === metadata.name
        if (!hasName || !matches(spec.selector, sandbox.labels) || !(isReady || spec.publishNotReadyAddresses)) continue
        lines.push(`${address} ${sandbox.name}.${metadata.name}.${metadata.namespace}.svc.cluster.local`)
      }
    }
    // The file is a mount point, so it is overwritten in place, at a fixed length.
    writeFileSync(this.#hostsFile, `${lines.join('\n')}\n`.padEnd(4000, '\n'), { flag: this.pods.length ? 'r+' : 'w' })
  }

  async startAll(): Promise<void> {
    for (const [name, { spec }] of this.#workloads) {
      const isOrdered = 'serviceName' in spec && spec.podManagementPolicy !== 'Parallel'
      if (isOrdered && !name.endsWith('-0')) await this.ready(this.pods.slice(-1))
      await this.start(name)
    }
  }

  /** Pod N runs on machine N, in zone N modulo 3. It keeps its claimed volumes, and gets a new address unless one is given. */
  async start(name: string, address = this.network.unusedAddress()): Promise<Pod> {
    const { spec: workload } = this.#workloads.get(name) as Workload
    const { metadata } = workload.template
    const spec = { ...workload.template.spec, nodeName: `machine-${name.split('-').at(-1)}` }
    const directory = mkdtempSync(join(this.directory, 'pod-'))
    const claims = 'serviceName' in workload ? workload.volumeClaimTemplates.map((claim) => claim.metadata.name) : []
    const volumePath = (volume: string): string =>
      claims.includes(volume) ? join(this.directory, `${volume}-${name}`) : join(directory, volume)
    for (const claim of claims) {
      createVolume(volumePath(claim), spec.securityContext.fsGroup)
      mkdirSync(join(volumePath(claim), 'lost+found'), { recursive: true, mode: 0o700 })
    }
    for (const volume of spec.volumes) {
      createVolume(volumePath(volume.name), spec.securityContext.fsGroup)
      projectSecrets(volumePath(volume.name), volume, this.#secrets)
    }
    const labels = { ...metadata.labels, 'topology.kubernetes.io/zone': `Zone-${Number(name.split('-').at(-1)) % 3}` }
    const network = await this.network.attach(address)
    const sandbox = { name, labels, spec, network, directory, hostsFile: this.#hostsFile, volumePath }
    const pod = new Pod(sandbox, address, this.network.hub, () => this.#publish())
    this.#pods.set(name, pod)
    this.#publish()
    return pod
  }

  /** Stops a pod and then takes its address away. Returns its exit code. */
  async delete(name: string, graceSeconds?: number): Promise<number | undefined> {
    const pod = this.pod(name)
    const code = await pod.stop(graceSeconds)
    this.network.detach(pod.address)
    pod.sandbox.network.close()
    this.#pods.delete(name)
    this.#publish()
    return code
  }

  /** Waits for `condition`, but fails as soon as a kubelet would have restarted a container. */
  async until(what: string, condition: () => boolean | Promise<boolean>, timeoutMs = 60_000): Promise<void> {
    const failed = (): Pod | undefined => this.pods.find(({ failure }) => failure !== undefined)
    await until(what, async () => failed() !== undefined || (await condition()), timeoutMs).catch((error: Error) => {
      const logs = this.pods.map(({ sandbox, log }) => `== ${sandbox.name}\n${log.slice(-1500)}`)
      throw new Error([error.message, ...logs].join('\n'))
    })
    const pod = failed()
    if (pod !== undefined) throw new Error(`${pod.sandbox.name}: ${pod.failure}`)
  }

  ready(pods: readonly Pod[] = this.pods): Promise<void> {
    return this.until('ready pods', () => pods.every(({ isReady }) => isReady))
  }

  /** Runs curl beside the pods and returns the body. Throws for any status from 400 on. */
  curl(...args: string[]): Promise<string> {
    return this.network.hub.curl(...args)
  }

  exec(pod: string, ...command: string[]): Promise<string> {
    return this.pod(pod).exec(...command)
  }

  /** There are no Services, so clients use the first gateway. */
  s3Address(): Promise<string> {
    return Promise.resolve(this.pod('holdfast-gateway-0').address)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#pods.keys()].map((name) => this.delete(name, 0)))
    this.network.hub.close()
    rmSync(this.directory, { recursive: true, force: true })
  }
}
