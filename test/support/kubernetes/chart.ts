/** Renders the Helm chart, and types the fields of its objects that tests read. */

import { execFileSync } from 'node:child_process'
import { parseAllDocuments } from 'yaml'

export const chartPath = 'deploy/helm/holdfast'

export type Labels = Readonly<Record<string, string>>

export interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string }
  readonly periodSeconds: number
  readonly timeoutSeconds: number
  readonly failureThreshold: number
}

export interface Container {
  readonly name: string
  readonly image: string
  readonly command?: readonly string[]
  readonly args: readonly string[]
  readonly env: readonly { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[]
  readonly ports?: readonly { name: string; containerPort: number }[]
  readonly volumeMounts: readonly { name: string; mountPath: string; readOnly?: boolean }[]
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean }
  readonly startupProbe: Probe
  readonly livenessProbe: Probe
  readonly readinessProbe: Probe
}

export interface SecretSource {
  readonly name?: string
  readonly secretName?: string
  readonly defaultMode?: number
  readonly items?: readonly { key: string; path: string }[]
}

export interface Volume {
  readonly name: string
  readonly secret?: SecretSource
  readonly projected?: { readonly defaultMode?: number; readonly sources: readonly { secret?: SecretSource }[] }
}

export interface PodSpec {
  readonly nodeName?: string
  readonly serviceAccountName?: string
  readonly automountServiceAccountToken: boolean
  readonly securityContext: { readonly runAsUser: number; readonly runAsGroup: number; readonly fsGroup: number }
  readonly terminationGracePeriodSeconds: number
  readonly initContainers?: readonly Container[]
  readonly containers: readonly [Container]
  readonly volumes: readonly Volume[]
}

interface Specs {
  StatefulSet: Specs['Deployment'] & {
    serviceName: string
    podManagementPolicy?: string
    volumeClaimTemplates: { metadata: { name: string } }[]
  }
  Deployment: { replicas: number; template: { metadata: { labels: Labels }; spec: PodSpec } }
  Service: { selector: Labels; publishNotReadyAddresses?: boolean; ports: { name: string }[] }
  Certificate: { secretName: string; uris: string[]; dnsNames: string[] }
  ServiceMonitor: { selector: { matchLabels: Labels }; endpoints: [{ port: string }] }
  Pod: PodSpec
  Secret: undefined
}

export interface Manifest<Kind extends keyof Specs = keyof Specs> {
  readonly kind: Kind
  readonly metadata: { readonly name: string; readonly namespace: string; readonly labels: Labels }
  readonly spec: Specs[Kind]
  readonly data?: Labels
}

export function ofKind<Kind extends keyof Specs>(objects: readonly Manifest[], ...kinds: Kind[]): Manifest<Kind>[] {
  return objects.filter((object): object is Manifest<Kind> => kinds.includes(object.kind as Kind))
}

export function matches(selector: Labels, labels: Labels): boolean {
  return Object.entries(selector).every(([name, value]) => labels[name] === value)
}

/** The arguments of helm for an image and for `settings`, each as `name=value`. */
export function valueFlags(settings: readonly string[]): string[] {
  return ['image.repository=holdfast', ...settings].flatMap((setting) => ['--set', setting])
}

/** The objects of the release "holdfast" in the namespace "store". Throws with helm's message. */
export function render(...settings: string[]): Manifest[] {
  const args = ['template', 'holdfast', chartPath, '--namespace', 'store', ...valueFlags(settings)]
  const env = { ...process.env, KUBECONFIG: '/dev/null' }
  const text = execFileSync('helm', args, { encoding: 'utf8', stdio: 'pipe', env })
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest)
}
