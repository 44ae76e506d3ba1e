/** The public types of `store.admin.endpoint` (docs/operating/public-url.md). */

import type { EndpointSetting, PublicUrls } from '../../model/endpoint/setting.ts'
import type { CallLimits } from '../api/call-limits.ts'

export type { EndpointSetting, PublicUrls } from '../../model/endpoint/setting.ts'

/** The URLs are those in effect. They follow from the setting, or from the flags of a server. */
export interface EndpointStatus extends PublicUrls {
  readonly setting: EndpointSetting
  /** The machines that have the floating address. There should be one. */
  readonly holders: readonly string[]
  /** The machines that would take it over. */
  readonly standbys: readonly string[]
  /** The cluster was restored on other machines, and does not use the setting. */
  readonly isSuspended: boolean
  readonly warnings: readonly string[]
}

/** An absent field keeps its value, unless the setting is suspended. An empty one is cleared. */
export type EndpointChange = { readonly [Field in keyof EndpointSetting]?: EndpointSetting[Field] | undefined }

export interface SetEndpointOptions extends CallLimits {
  /** Accepts an address that seems to be in use. */
  readonly force?: boolean | undefined
}

export interface EndpointAdmin {
  get(options?: CallLimits): Promise<EndpointStatus>
  /** The public URL of S3, or empty. Every user may ask for it. */
  url(options?: CallLimits): Promise<string>
  /**
   * Rejects with CONDITION_FAILED if the servers cannot use the address. Resolves when they serve the new certificates
   * and one has the address, or else with a warning.
   */
  set(change: EndpointChange, options?: SetEndpointOptions): Promise<EndpointStatus>
  /**
   * Makes every running server serve S3 and the console with a certificate of another CA. `bundle` is the PEM text of the
   * chain and the key. `failures` says why a server lacks it. The call can be repeated.
   */
  installCertificate(bundle: string, options?: CallLimits): Promise<{ machines: string[]; failures: string[] }>
  /** Resolves to the setting that was removed. */
  remove(options?: CallLimits): Promise<EndpointSetting>
}
