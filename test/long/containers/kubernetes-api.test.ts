/** Installs and upgrades the chart on a real Kubernetes control plane that enforces the restricted Pod Security level. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { chartPath, type Container, type Manifest, valueFlags } from '../../support/kubernetes/chart.ts'
import { commandOf, environmentOf } from '../../support/kubernetes/container.ts'
import { ControlPlane, controlPlanePrograms } from '../../support/kubernetes/control-plane.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

type Pod = Manifest<'Pod'>

const zoneLabel = 'topology.kubernetes.io/zone'
/** Most machines are in one zone, so that an even spread is unlikely to be chance. A name starts with its zone. */
const machines = ['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'b1', 'c1']

function object(kind: string, name: string, labels: object = {}, rest: object = {}): object {
  return { apiVersion: 'v1', kind, metadata: { name, labels }, ...rest }
}

function clusterObjects(): object[] {
  const status = { capacity: { cpu: '8', memory: '16Gi', pods: '100' } }
  const spec = { capacity: { storage: '100Gi' }, accessModes: ['ReadWriteOnce'], hostPath: { path: '/unused' } }
  return [
    object('Namespace', 'store', { 'pod-security.kubernetes.io/enforce': 'restricted' }),
    ...machines.map((name) =>
      object('Node', name, { 'kubernetes.io/hostname': name, [zoneLabel]: `Zone-${name[0]}` }, { status }),
    ),
    ...[0, 1, 2, 3, 4, 5].map((i) => object('PersistentVolume', `volume-${i}`, {}, { spec })),
  ]
}

/** Stands in for an operator's definition. It accepts any fields. */
function customResource(group: string, kind: string): object {
  const plural = `${kind.toLowerCase()}s`
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1', served: true, storage: true, schema }]
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural }, versions },
  }
}

let plane: ControlPlane

function helm(...settings: string[]): Promise<string> {
  return plane.run('helm', ['upgrade', '--install', 'holdfast', chartPath, ...valueFlags(settings)])
}

async function podsOf(role: string): Promise<Pod[]> {
  return (await plane.list<Pod>('pods')).filter(({ metadata }) => metadata.name.startsWith(`holdfast-${role}-`))
}

/** Runs a pod's init container with the pod's own token, and returns the file that it writes. */
async function runZoneContainer({ metadata, spec }: Pod): Promise<string> {
  const container = spec.initContainers?.[0] as Container
  plane.write('token', await plane.kubectl('create', 'token', spec.serviceAccountName ?? ''))
  const variables = environmentOf(container, { ...metadata, spec })
  const [, ...args] = commandOf(container, variables).map((word) =>
    container.volumeMounts.reduce((text, { mountPath }) => text.replace(mountPath, plane.directory), word),
  )
  const server = { KUBERNETES_SERVICE_HOST: '127.0.0.1', KUBERNETES_SERVICE_PORT: String(plane.port) }
  await plane.run(process.execPath, args, { ...variables, ...server })
  return readFileSync(join(plane.directory, 'zone.json'), 'utf8')
}

function chart(): void {
  before(async () => {
    plane = new ControlPlane()
    await plane.start()
    const custom = [
      customResource('cert-manager.io', 'Certificate'),
      customResource('monitoring.coreos.com', 'ServiceMonitor'),
    ]
    await plane.create([...clusterObjects(), ...custom])
    await helm('replicator.replicas=1')
  })
  after(() => plane.stop())

  it('gets all pods admitted at once, and the nodes spread over the zones', async () => {
    const isScheduled = async (): Promise<boolean> =>
      (await plane.list<Pod>('pods')).filter(({ spec }) => spec.nodeName !== undefined).length === 10
    await until('ten scheduled pods', isScheduled)
    for (const role of ['meta', 'storage']) {
      const zones = (await podsOf(role)).map(({ spec }) => spec.nodeName?.[0])
      expect(zones, role).to.have.members(['a', 'b', 'c'])
    }
    const plain = await plane.kubectl('run', 'plain', '--image=holdfast', '--dry-run=server').catch(String)
    expect(plain).to.contain('violates PodSecurity "restricted')
  })

  it("lets a storage pod read its machine's zone, and nothing else", async () => {
    const [pod] = (await podsOf('storage')) as [Pod]
    const machine = pod.spec.nodeName ?? ''
    expect(JSON.parse(await runZoneContainer(pod))).to.deep.equal({ zone: `zone-${machine[0]}` })
    const rightsOf = async (account: string): Promise<string[]> => {
      const table = await plane.kubectl('auth', 'can-i', '--list', `--as=system:serviceaccount:store:${account}`)
      return table.split('\n').map((line) => line.replace(/\s+/g, ' '))
    }
    const common = await rightsOf('default')
    const further = (await rightsOf('holdfast-storage')).filter((line) => !common.includes(line))
    expect(further).to.deep.equal(['nodes [] [] [get]'])

    await plane.kubectl('label', 'node', machine, `${zoneLabel}-`)
    expect(await runZoneContainer(pod).catch(String)).to.contain(`${machine}: the machine has no label ${zoneLabel}`)
  })

  it('refuses to lower the number of nodes unless that is allowed', async () => {
    expect(await helm('meta.replicas=1').catch(String)).to.contain('meta.replicas would fall from 3 to 1')
    expect(await helm('storage.replicas=2').catch(String)).to.contain('storage.replicas would fall from 3 to 2')
    await helm('storage.replicas=2', 'allowScaleDown=true')
  })

  it('keeps the master key through an upgrade, a render without the cluster and a reinstallation', async () => {
    const key = (): Promise<string> => plane.kubectl('get', 'secret/holdfast-master-key', '-o', 'jsonpath={.data}')
    const first = await key()
    await helm('tls.source=cert-manager', 'tls.certManager.issuerRef.name=ca', 'serviceMonitor.enabled=true')
    expect(await plane.list('certificates.cert-manager.io')).to.have.length(7)
    const secret = ['template', 'holdfast', chartPath, '--show-only=templates/master-key.yaml', ...valueFlags([])]
    const rendered = plane.write('secret.yaml', await plane.run('helm', secret))
    expect(await plane.kubectl('apply', '-f', rendered).catch(String)).to.contain('immutable')
    await plane.run('helm', ['uninstall', 'holdfast', '--cascade=background'])
    const secrets = ['meta', 'storage', 'gateway'].map((role) => `tls.secrets.${role}=${role}`)
    await helm('tls.source=secret', ...secrets, 'zones.source=pod', 'gateway.httpsSecret=web')
    expect(await key()).to.equal(first)
  })
}

requires('helm', ...controlPlanePrograms).describe('the Helm chart on a Kubernetes control plane', chart)
