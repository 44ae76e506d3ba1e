/** A server's side of the endpoint setting: it checks a new one, and knows when its gateway serves it. */

import { X509Certificate } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { readSmallFile } from '../../../config/small-file.ts'
import { callbackPath } from '../../../console/protocol.ts'
import { isNeighbour } from '../../../drivers/address/neighbours.ts'
import { namesHost } from '../../../drivers/tls/identity.ts'
import {
  type EndpointCheck,
  endpointHosts,
  type EndpointReport,
  type EndpointSetting,
  isSameSetting,
  noEndpoint,
  publicUrls,
  type PublicUrls,
} from '../../../model/endpoint/setting.ts'
import type { ActionHandlers, ActionInput } from '../../../model/enrollment/machine-actions.ts'
import type { Assignment } from '../../../model/enrollment/machines.ts'
import { checkAddress } from '../../../server/endpoint/address-check.ts'
import { localHost } from '../addresses.ts'
import type { Layout } from '../child-arguments.ts'
import { rereadMs } from './follow.ts'
import { hostAnswers, ownNetworks, servedCertificate } from './probes.ts'
import { webPortsOf } from './published.ts'

/** The console and each worker of the gateway look for a new certificate every 2 s. A handshake reaches only one. */
const reloadMs = 2500
const awaitMs = 15_000
const pollMs = 100

export class MachineEndpoint {
  readonly actions: ActionHandlers = {
    checkEndpoint: (input) => this.#check(input),
    awaitEndpoint: (setting) => this.#await(setting),
    installCertificate: async ({ bundle }) =>
      (await import('../../certs/install.ts')).installSent(this.#layout.settings.dir, bundle),
  }
  readonly #layout: Layout
  readonly #assignment: () => Assignment
  /** The hosts of the setting. Each has the monotonic time by which all processes should have its certificate. */
  #hosts: ReadonlyMap<string, { readonly dueMs: number; isServed: boolean }>

  constructor(layout: Layout, assignment: () => Assignment) {
    this.#layout = layout
    this.#assignment = assignment
    this.#hosts = new Map(endpointHosts(this.#setting).map((host) => [host, { dueMs: 0, isServed: false }]))
  }

  get #setting(): EndpointSetting {
    return this.#assignment().endpoint ?? noEndpoint
  }

  #urlsOf(setting: EndpointSetting): PublicUrls {
    return publicUrls(setting, this.#layout.settings.urls, webPortsOf(this.#layout))
  }

  /**
   * True once the gateway serves a certificate for `host`, and for as long as the setting has that host. The operator's
   * own certificate counts whatever it names.
   */
  async isServed(host: string = this.#setting.address): Promise<boolean> {
    const { settings, addresses } = this.#layout
    const dueMs = performance.now() + reloadMs
    this.#hosts = new Map(
      endpointHosts(this.#setting).map((one) => [one, this.#hosts.get(one) ?? { dueMs, isServed: false }]),
    )
    const state = this.#hosts.get(host)
    if (state === undefined || performance.now() < state.dueMs) return false
    if (state.isServed || settings.certificate !== undefined || !settings.s3Tls) return true
    const served = await servedCertificate(localHost(addresses.webListen), addresses.s3Port)
    state.isServed ||= served !== undefined && namesHost(served, host)
    return state.isServed
  }

  /** For each check-in. Undefined if there is nothing to say. */
  report(): EndpointReport | undefined {
    const { urls } = this.#layout.settings
    const warnings = [...this.#flagWarnings(this.#setting), ...this.#certificateWarnings(this.#setting)]
    return urls.url === '' && urls.consoleUrl === '' && warnings.length === 0 ? undefined : { ...urls, warnings }
  }

  #flagWarnings(setting: EndpointSetting): string[] {
    const { urls } = this.#layout.settings
    const used = this.#urlsOf(setting)
    return (['url', 'consoleUrl'] as const)
      .filter((part) => urls[part] !== '' && urls[part] !== used[part])
      .map((part) => `"holdfast address set" overrides ${urls[part]}, with which the server was started`)
  }

  #certificateWarnings(setting: EndpointSetting): string[] {
    const path = this.#layout.settings.certificate?.cert
    // A trusted proxy ends TLS with a certificate of its own.
    const hosts = setting.trustedProxies.length > 0 ? [] : endpointHosts(this.#urlsOf(setting))
    if (path === undefined || hosts.length === 0) return []
    try {
      const certificate = new X509Certificate(readSmallFile(path))
      const lacking = hosts.filter((host) => !namesHost(certificate, host)).join(' or ')
      const advice = 'replace it and its key, which needs no restart'
      return lacking === '' ? [] : [`--tls-cert ${path} does not name ${lacking}, so clients will refuse it: ${advice}`]
    } catch {
      // The gateway reports a file that it cannot load.
      return []
    }
  }

  async #check({ setting, isNewAddress }: ActionInput<'checkEndpoint'>): Promise<EndpointCheck> {
    const { settings, addresses } = this.#layout
    const { consoleUrl } = this.#urlsOf(setting)
    const warnings = this.#certificateWarnings(setting)
    if (settings.oidc !== undefined && consoleUrl !== '' && consoleUrl !== this.#urlsOf(this.#setting).consoleUrl)
      warnings.push(`single sign-on needs ${consoleUrl}${callbackPath} among the provider's redirect URIs`)
    const found = { ports: webPortsOf(this.#layout), warnings }
    if (setting.address === '') return found
    const answers = async (host: string): Promise<boolean> =>
      (await hostAnswers(host, addresses.s3Port)) || isNeighbour(host)
    const facts = { listen: addresses.webListen, networks: ownNetworks(), answers }
    return { ...found, ...(await checkAddress(setting.address, isNewAddress, facts)) }
  }

  async #await(setting: EndpointSetting): Promise<boolean> {
    const endMs = performance.now() + awaitMs
    const pause = (ms: number): Promise<void> => delay(ms, undefined, { ref: false })
    const until = async (isDone: () => boolean | Promise<boolean>): Promise<boolean> => {
      for (; performance.now() < endMs; await pause(pollMs)) if (await isDone()) return true
      return false
    }
    if (!(await until(() => isSameSetting(this.#setting, setting)))) return false
    const served = Promise.all(endpointHosts(setting).map((host) => until(() => this.isServed(host))))
    await pause(rereadMs + pollMs)
    return (await served).every(Boolean)
  }
}
