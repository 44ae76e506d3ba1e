/** The file from which a server sends alerts when no leader answers, or when it cannot start. */

import { Coalescer } from '../../base/async/coalescer.ts'
import { toHex, utf8 } from '../../base/bytes.ts'
import type { AlertSettings, DeliveryRecord } from '../../model/alerts/sync.ts'
import { asStoreError } from '../../model/errors.ts'
import type { AlertEnv } from './ports.ts'

const fileName = 'alerts.json'

export interface SavedAlerts extends AlertSettings {
  readonly clusterId: string
  readonly machine: string
  readonly records: readonly DeliveryRecord[]
  /** The last run was ready, and was told to stop. */
  readonly wasStopped: boolean
  /** When the machine last reported that it cannot run. */
  readonly failureReportedMs: number
}

export const nothingSaved: SavedAlerts = {
  clusterId: '',
  machine: '',
  targets: [],
  mutes: [],
  records: [],
  wasStopped: false,
  failureReportedMs: 0,
}

export class AlertCache {
  hasWritten = false
  readonly #env: AlertEnv
  readonly #writer: Coalescer<boolean>
  /** Undefined while there is no file. */
  #written: string | undefined

  constructor(env: AlertEnv, current: () => SavedAlerts) {
    this.#env = env
    this.#writer = new Coalescer(() => this.#write(current()))
  }

  #encode(saved: SavedAlerts): string {
    const checksum = toHex(this.#env.crypto.sha256(utf8(JSON.stringify(saved))))
    return `${JSON.stringify({ checksum, saved })}\n`
  }

  /** A damaged file counts as missing. The next check-in brings the settings again. */
  read(): SavedAlerts {
    try {
      this.#written = this.#env.directory.read(fileName)
      if (this.#written === undefined) return nothingSaved
      const { saved } = JSON.parse(this.#written) as { saved: SavedAlerts }
      return this.#encode(saved) === this.#written ? saved : nothingSaved
    } catch {
      return nothingSaved
    }
  }

  /** Resolves to false if the file cannot be written. It may hang with its drive. */
  save(): Promise<boolean> {
    return this.#writer.run()
  }

  saveSoon(): void {
    this.save().catch(() => undefined)
  }

  async #write(saved: SavedAlerts): Promise<boolean> {
    const text = this.#encode(saved.targets.length === 0 ? nothingSaved : saved)
    // Below cluster version 5 there is no target, and so no file.
    if (text === this.#written || (this.#written === undefined && saved.targets.length === 0)) return true
    try {
      await this.#env.directory.write(fileName, text)
      this.#written = text
      this.hasWritten = true
      return true
    } catch (error) {
      this.#env.log.warn('alert settings not saved', { reason: asStoreError(error, 'save the alerts').message })
      return false
    }
  }
}
