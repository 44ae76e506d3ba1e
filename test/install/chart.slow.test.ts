/** What the Helm chart renders, and which values it refuses. test/long/containers/kubernetes-*.test.ts run it. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { parse } from 'yaml'
import { chartPath, matches, ofKind, render, valueFlags } from '../support/kubernetes/chart.ts'
import { commandOf } from '../support/kubernetes/container.ts'
import { runCommand } from '../support/processes.ts'
import { requires } from '../support/requires.ts'

const certManager = ['tls.source=cert-manager', 'tls.certManager.issuerRef.name=ca']
const everything = [...certManager, 'replicator.replicas=1', 'serviceMonitor.enabled=true', 'gateway.httpsSecret=web']

const refusals: readonly (readonly [settings: string, message: string])[] = [
  ['image.repository=', 'image.repository is not set'],
  ['image.repository=host:5000/holdfast:1', 'give that in image.tag'],
  ['fullnameOverride=9.lives', 'set fullnameOverride to at most 40'],
  [`fullnameOverride=${'a'.repeat(41)}`, 'set fullnameOverride to at most 40'],
  ['meta.replicas=2', 'must be one of 1, 3, 5'],
  ['storage.replica=4', "'replica' not allowed"],
  ['storage.volume.size=100GB', "'/storage/volume/size'"],
  ['userId=0', "'/userId'"],
  ['tls.source=secret,tls.secrets.meta=a,tls.secrets.storage=b', 'tls.secrets.gateway is not set'],
  ['tls.secrets.meta=a', 'would be ignored: set tls.source=secret'],
  ['tls.source=cert-manager', 'issuerRef.name is not set'],
  ['tls.certManager.issuerRef.name=ca', 'would be ignored: set tls.source=cert-manager'],
  ['tls.certManager.duration=24h', 'renewBefore must be shorter'],
  ['storage.options.zone=a', 'storage.options.zone is set by the chart'],
  ['meta.options.min-copies=4', 'exceeds storage.replicas'],
  ['meta.options.min-zones=2,zones.source=none', 'min-zones needs zones'],
]

function chart(): void {
  it('passes helm lint', async () => {
    const { code, output } = await runCommand('helm', ['lint', '--strict', chartPath, ...valueFlags(everything)])
    expect(code, output).to.equal(0)
  })

  it("has the package's version", () => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }
    expect(parse(readFileSync(`${chartPath}/Chart.yaml`, 'utf8'))).to.include({ version, appVersion: version })
  })

  for (const [settings, message] of refusals) {
    it(`refuses ${settings}`, () => expect(() => render(settings)).to.throw(message))
  }

  it('passes options to the process as they are written', () => {
    const options = ['storage.options.health-command=test $(POD_NAME) = $$', 'storage.options.reserve=2000000000']
    const [, storage] = ofKind(render(...options), 'StatefulSet')
    const command = storage && commandOf(storage.spec.template.spec.containers[0], { POD_NAME: 'pod' })
    expect(command).to.include.members(['--id=pod', '--health-command=test $(POD_NAME) = $$', '--reserve=2000000000'])
  })

  it('has each pod scraped through one Service, whatever its own labels are', () => {
    const objects = render(
      ...everything,
      'updater.enabled=false',
      'gateway.podLabels.app\\.kubernetes\\.io/component=meta',
    )
    const [monitor] = ofKind(objects, 'ServiceMonitor')
    const scraped = ofKind(objects, 'Service').filter(
      ({ metadata, spec }) =>
        monitor !== undefined &&
        matches(monitor.spec.selector.matchLabels, metadata.labels) &&
        spec.ports.some(({ name }) => name === monitor.spec.endpoints[0].port),
    )
    const workloads = ofKind(objects, 'StatefulSet', 'Deployment')
    expect(workloads).to.have.length(4)
    for (const { metadata, spec } of workloads) {
      const services = scraped.filter((service) => matches(service.spec.selector, spec.template.metadata.labels))
      expect(services.map((service) => service.metadata.name)).to.deep.equal([metadata.name])
    }
  })

  it('gives the API token only to the init container and the updater, and the master key only to the meta nodes', () => {
    const mounts = ofKind(render(...everything), 'StatefulSet', 'Deployment').flatMap(({ spec: { template } }) => {
      expect(template.spec.automountServiceAccountToken).to.equal(false)
      const containers = [...(template.spec.initContainers ?? []), ...template.spec.containers]
      return containers.flatMap(({ name, volumeMounts }) => volumeMounts.map((mount) => `${mount.name} in ${name}`))
    })
    expect(mounts.filter((mount) => /^(api|master-key) /.test(mount))).to.deep.equal([
      'api in updater',
      'master-key in meta',
      'api in zone',
    ])
  })

  it('renders no rights, key or gateway when the values ask for none', () => {
    const objects = render(
      'zones.source=pod',
      'masterKey.existingSecret=mine',
      'gateway.replicas=0',
      'updater.enabled=false',
    )
    expect(new Set(objects.map(({ kind }) => kind))).to.have.all.keys('StatefulSet', 'Service', 'PodDisruptionBudget')
    expect(objects).to.have.length(6)
  })
}

requires('helm').describe('the Helm chart', chart)
