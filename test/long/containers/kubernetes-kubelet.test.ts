/** Runs the chart with its defaults and TLS on three real kubelets. Each test continues with the release of the one before. */

import { readFileSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { findCompose } from '../../support/compose-project.ts'
import { chartPath } from '../../support/kubernetes/chart.ts'
import { clusterRequirements, KubernetesCluster, registry } from '../../support/kubernetes/cluster.ts'
import { issueCertificates, manualBlock } from '../../support/kubernetes/manual.ts'
import { Release } from '../../support/kubernetes/release.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

interface Pod {
  readonly metadata: { readonly name: string; readonly deletionTimestamp?: string }
  readonly spec: { readonly containers: readonly [{ image: string }] }
  readonly status: { readonly containerStatuses?: readonly [{ ready: boolean; restartCount: number }] }
}

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }

let cluster: KubernetesCluster
let release: Release

async function pods(): Promise<Pod[]> {
  return (await cluster.plane.list<Pod>('pods')).filter(({ metadata }) => metadata.deletionTimestamp === undefined)
}

/** Fails if the kubelet had to restart a container. */
async function untilHealthy(): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    // Each check starts the command line in a pod, which takes CPU time from the nodes.
    await sleep(2000)
    const ready = (await pods()).filter(({ status }) => status.containerStatuses?.[0].ready)
    if (ready.length < 9) return false
    expect((await release.status()).codes).to.deep.equal([])
    return true
  }
  await until('nine ready pods and a healthy cluster', isHealthy)
  const restarted = (await pods()).filter(({ status }) => status.containerStatuses?.[0].restartCount !== 0)
  expect(restarted.map(({ metadata }) => metadata.name)).to.deep.equal([])
}

/** Puts an object every second until `change` ends. curl does not retry, so one failed request fails the test. */
async function whilePutting(change: () => Promise<unknown>): Promise<void> {
  const ended = change().then(() => true)
  do await release.put()
  while (!(await Promise.race([ended, sleep(1000, false)])))
  await release.putAndGet()
}

function chart(): void {
  before(async () => {
    cluster = await KubernetesCluster.create()
    release = new Release(cluster, join(cluster.plane.directory, 'gateway/ca.pem'))
    await cluster.start([version, 'next'])
  })
  afterEach(async function () {
    if (this.currentTest?.isFailed()) process.stderr.write(await cluster.report())
  })
  after(() => cluster.stop())

  it('installs with the commands of the manual, and serves S3 through its Service', async () => {
    const { directory } = cluster.plane
    await issueCertificates(directory)
    symlinkSync(resolve('deploy'), join(directory, 'deploy'))
    const install = manualBlock('kubectl create namespace').replace('REGISTRY', registry)
    await cluster.plane.run('sh', ['-ec', `cd "$0"; ${install}`, directory])
    await untilHealthy()
    await release.setUp()
    await release.putAndGet()
    const places = (await release.status()).nodes.map(({ machine, zone }) => `${machine} ${zone}`)
    expect(places).to.have.members([1, 2, 3].map((number) => `machine-${number} zone-${number}`))
  })

  it('serves while the meta leader and then a storage pod are deleted', async () => {
    const leader = (await release.status()).meta.find(({ role }) => role === 'leader')?.id ?? ''
    await whilePutting(async () => {
      for (const name of [leader, 'holdfast-storage-1']) {
        await cluster.plane.kubectl('delete', 'pod', name)
        await untilHealthy()
      }
    })
  })

  it('serves while an upgrade replaces every pod, and keeps all objects', async () => {
    const upgrade = ['upgrade', 'holdfast', chartPath, '--reuse-values', '--set', 'image.tag=next', '--wait']
    await whilePutting(() => cluster.plane.run('helm', upgrade))
    const images = (await pods()).map(({ spec }) => spec.containers[0].image)
    expect(new Set(images)).to.deep.equal(new Set([`${registry}/holdfast:next`]))
    await untilHealthy()
  })
}

const compose = await findCompose()
requires(...clusterRequirements(), typeof compose === 'string' ? { [compose]: false } : {}).describe(
  'the Helm chart on real kubelets',
  chart,
)
