/**
 * A real Kubernetes cluster in a private network: the control plane, CoreDNS, and three machines in three zones with local
 * volumes. A container engine builds the images, and nothing is pulled.
 */

import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { spawnProgram, until } from '../processes.ts'
import type { Requirement } from '../requires.ts'
import { ControlPlane, controlPlanePrograms } from './control-plane.ts'
import { podRequirements } from './kubelet.ts'
import { hasCgroupV1 } from './machine-namespaces.ts'
import { cniPlugins, type Machine, machinePrograms, pauseImage, startMachine } from './machine.ts'
import { PodNetwork, routerAddress } from './network.ts'

/** The registry in the names of the images. It does not exist. */
export const registry = 'registry.test'

export function clusterRequirements(): Requirement[] {
  const host = { 'CNI plugins': existsSync(join(cniPlugins, 'ptp')), 'cgroup v1': hasCgroupV1() }
  return [...podRequirements(), ...controlPlanePrograms, ...machinePrograms, 'coredns', host]
}

/** Answers are cached for 30 s, as in a cluster from kubeadm. */
function corefile(kubeconfig: string): string {
  return `.:53 {
    bind ${routerAddress}
    kubernetes cluster.local {
      kubeconfig ${kubeconfig} test
      ttl 30
    }
    cache 30
  }`
}

const storageClass = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'local', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
}

/** Like a new ext4 filesystem, the volume belongs to root and has a lost+found. */
function createVolume({ name, directory }: Machine, size: string): object {
  mkdirSync(join(directory, 'lib/volumes', size), { recursive: true })
  mkdirSync(join(directory, 'lib/volumes', size, 'lost+found'), { mode: 0o700 })
  const matchExpressions = [{ key: 'kubernetes.io/hostname', operator: 'In', values: [name] }]
  const spec = {
    capacity: { storage: size },
    accessModes: ['ReadWriteOnce'],
    storageClassName: storageClass.metadata.name,
    local: { path: `/var/lib/volumes/${size}` },
    nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
  }
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name: `${name}-${size.toLowerCase()}` }, spec }
}

/** Writes the pause image, and Holdfast's image under each of `tags`, to a tar file. */
async function buildImages(file: string, tags: readonly string[]): Promise<void> {
  const base = `holdfast-${randomUUID()}`
  const names = tags.map((tag) => `${registry}/holdfast:${tag}`)
  const script = `
    trap 'docker image rm ${base} ${pauseImage} ${names.join(' ')}' EXIT
    docker build --file deploy/Dockerfile ${[base, ...names].map((name) => `--tag ${name}`).join(' ')} .
    printf 'FROM ${base}\\nENTRYPOINT ["sleep", "infinity"]' | docker build --tag ${pauseImage} -
    docker save --output "$0" ${pauseImage} ${names.join(' ')}`
  const { code, stdout, stderr } = await spawnProgram('sh', ['-ec', script, file]).ended
  if (code !== 0) throw new Error(`the images were not built:\n${(stdout + stderr).slice(-4000)}`)
}

export class KubernetesCluster {
  readonly plane: ControlPlane
  readonly #network: PodNetwork
  readonly #machines: Machine[] = []
  #s3Address: string | undefined

  private constructor(network: PodNetwork) {
    this.#network = network
    this.plane = new ControlPlane(network.hub)
  }

  /** Nothing is started yet. */
  static async create(): Promise<KubernetesCluster> {
    return new KubernetesCluster(await PodNetwork.create())
  }

  /** The machines get the image `REGISTRY/holdfast` with each of `tags`. */
  async start(tags: readonly string[]): Promise<void> {
    const { plane } = this
    const { kubeconfig } = plane
    const images = join(plane.directory, 'images.tar')
    await buildImages(images, tags)
    await plane.start()
    plane.startProgram('coredns', ['-conf', plane.write('Corefile', corefile(kubeconfig))])
    for (const number of [1, 2, 3]) {
      const directory = join(plane.directory, `machine-${number}`)
      this.#machines.push(await startMachine({ number, directory, network: this.#network, kubeconfig, images }))
    }
    const volumes = this.#machines.flatMap((machine) => ['10Gi', '100Gi'].map((size) => createVolume(machine, size)))
    await plane.create([storageClass, ...volumes])
    const nodes = this.#machines.map(({ name }) => `node/${name}`)
    const isReady = (): Promise<string | undefined> =>
      plane.kubectl('wait', '--for=condition=Ready', ...nodes).catch(() => sleep(1000, undefined))
    await until('three ready machines', isReady).catch(async (error: Error) => {
      throw new Error(`${error.message}\n${await this.report()}`)
    })
  }

  exec(pod: string, ...command: string[]): Promise<string> {
    return this.plane.kubectl('exec', pod, '--', ...command)
  }

  /** Runs on the first machine, whose kube-proxy forwards the addresses of Services. */
  curl(...args: string[]): Promise<string> {
    return (this.#machines[0] as Machine).network.curl(...args)
  }

  async s3Address(): Promise<string> {
    this.#s3Address ??= await this.plane.kubectl('get', 'service/holdfast-s3', '-o', 'jsonpath={.spec.clusterIP}')
    return this.#s3Address
  }

  /** The state of the pods and the ends of all logs, for the report of a failure. */
  async report(): Promise<string> {
    const script = `kubectl get nodes,pods -o wide; kubectl get events --field-selector type=Warning
      tail -n 12 "$0"/coredns.log "$0"/machine-*/log/*.log "$0"/machine-*/log/pods/*/*/*.log | cut -c -400`
    return await this.plane.run('sh', ['-c', script, this.plane.directory])
  }

  async stop(): Promise<void> {
    try {
      await Promise.all(this.#machines.map((machine) => machine.stop()))
    } finally {
      await this.plane.stop()
      this.#network.hub.close()
    }
  }
}
