/**
 * Updates on a real Kubernetes control plane, from the chart of 0.3.0 on. The updater runs with its own rights, and the test
 * reports the states of the pods in place of a kubelet.
 */

import { expect } from 'chai'
import { chartPath, type Manifest, valueFlags } from '../../support/kubernetes/chart.ts'
import { commandOf } from '../../support/kubernetes/container.ts'
import { ControlPlane, controlPlanePrograms } from '../../support/kubernetes/control-plane.ts'
import { freePort, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const all = ['storage-2', 'meta-2', 'storage-1', 'meta-1', 'storage-0', 'meta-0']

let plane: ControlPlane
let port: number

function helm(chart: string, ...settings: string[]): Promise<string> {
  return plane.run('helm', ['upgrade', '--install', '--reuse-values', 'holdfast', chart, ...valueFlags(settings)])
}

async function podsWith(tag: string): Promise<string[]> {
  return (await plane.list<Manifest<'Pod'>>('pods'))
    .filter(({ spec }) => spec.containers[0].image === `holdfast:${tag}`)
    .map(({ metadata }) => metadata.name.replace('holdfast-', ''))
    .filter((name) => all.includes(name))
}

async function expectPods(tag: string, names: readonly string[]): Promise<void> {
  await until(`${names.join()} with the image ${tag}`, async () => (await podsWith(tag)).length >= names.length)
  expect(await podsWith(tag)).to.have.members(names)
}

/** An available pod has been ready for longer than `minReadySeconds`. */
async function report(state: 'running' | 'ready' | 'available', ...names: string[]): Promise<void> {
  const lastTransitionTime = new Date(Date.now() - (state === 'available' ? 3_600_000 : 0))
  const conditions = [{ type: 'Ready', status: state === 'running' ? 'False' : 'True', lastTransitionTime }]
  for (const name of names) {
    const containerStatuses = [{ name: name.split('-')[0], state: { running: {} } }]
    const patch = JSON.stringify({ status: { phase: 'Running', conditions, containerStatuses } })
    await plane.kubectl('patch', `pod/holdfast-${name}`, '--subresource=status', '--type=merge', '--patch', patch)
  }
}

async function startUpdater(): Promise<void> {
  const json = await plane.kubectl('get', 'deployment/holdfast-updater', '-o', 'json')
  const { containers, serviceAccountName = '' } = (JSON.parse(json) as Manifest<'Deployment'>).spec.template.spec
  plane.write('token', await plane.kubectl('create', 'token', serviceAccountName))
  port = await freePort()
  plane.startProgram(
    process.execPath,
    commandOf(containers[0], {})
      .slice(1)
      .map((word) => (word === containers[0].volumeMounts[0]?.mountPath ? plane.directory : word)),
    {
      KUBERNETES_SERVICE_HOST: '127.0.0.1',
      KUBERNETES_SERVICE_PORT: String(plane.port),
      HOST: '127.0.0.1',
      PORT: String(port),
    },
  )
}

async function expectProbe(answer: string): Promise<void> {
  await until(answer, async () => {
    const response = await fetch(`http://127.0.0.1:${port}/readyz`)
    expect(`${response.status} ${await response.text()}`.replaceAll('holdfast-', '')).to.equal(answer)
    return true
  })
}

function updates(): void {
  before(async () => {
    plane = new ControlPlane()
    await plane.start()
    await plane.kubectl('create', 'namespace', 'store')
    await helm(
      'test/fixtures/chart-0.3.0.tgz',
      'image.tag=old',
      'meta.minReadySeconds=600',
      'gateway.service.type=NodePort',
    )
    await expectPods('old', all)
    await report('available', ...all)
  })
  after(() => plane.stop())

  it('stop no pod while another is down, and replace that one first', async () => {
    await report('running', 'meta-0', 'storage-0')
    await helm(chartPath, 'image.tag=new')
    await startUpdater()
    await expectProbe('503 storage-0 waits for meta-0')
    await expectPods('old', all)
    await report('available', 'storage-0')
    await expectProbe('503 storage-2 waits for meta-0')
    await expectPods('new', ['meta-0'])
  })

  it('wait for minReadySeconds between two pods of a role', async () => {
    await report('ready', 'meta-0')
    await expectPods('new', ['meta-0', 'storage-2'])
    await report('available', 'storage-2')
    await expectProbe('503 meta-2 waits for meta-0')
    await report('available', 'meta-0')
    for (const [at, name] of all.slice(1, -1).entries()) {
      await expectPods('new', ['meta-0', ...all.slice(0, at + 2)])
      await report('available', name)
    }
    await expectProbe('200 all pods are up to date')
  })

  it("let the Service keep the client's address", async () => {
    const policy = await plane.kubectl('get', 'service/holdfast-s3', '-o', 'jsonpath={.spec.externalTrafficPolicy}')
    expect(policy).to.equal('Local')
    await helm(chartPath, 'gateway.service.type=ClusterIP')
  })

  it('stop at the first pod with a wrong image, which a rollback replaces', async () => {
    await helm(chartPath, 'image.tag=wrong')
    await expectProbe('503 meta-2 waits for storage-2')
    await expectPods('wrong', ['storage-2'])
    await plane.run('helm', ['rollback', 'holdfast'])
    await expectPods('new', all)
  })

  it('create all pods after a full restart, and replace those that cannot start', async () => {
    await plane.kubectl('delete', 'pod', ...all.map((name) => `holdfast-${name}`))
    await expectPods('new', all)
    await helm(chartPath, 'image.tag=newer')
    await expectPods('newer', all)
  })

  it('return to Kubernetes after a rollback to the chart of 0.3.0', async () => {
    await plane.run('helm', ['rollback', 'holdfast', '1'])
    await until('a pod with the old image', async () => (await podsWith('old')).includes('meta-2'))
  })
}

requires('helm', ...controlPlanePrograms).describe('updates of the Helm chart', updates)
