/** Makes the server of the unit start as a waiting `holdfast server --systemd` asks. */

import { savedServerOptions, serverOptions } from '../../../config/options/server.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Start } from '../../service/command.ts'
import type { SetupLink } from './setup-socket.ts'

/** Throws USAGE for an option of a newer release: between an install and the roll, the command is newer than the server. */
export function startAsAsked(start: Start, { request: { options }, report }: SetupLink): Start {
  const warn = (message: string): void => {
    start.warn(message)
    report({ kind: 'line', text: `warning: ${message}` })
  }
  const own = start.values
  const isSaved = (name: string): boolean => savedServerOptions.some((one) => one.name === name)
  const isWay = (name: string): boolean => name === 'init' || name === 'join'
  const asked = Object.keys(options)
  const unknown = asked.find((name) => !serverOptions.some((one) => one.name === name))
  if (unknown !== undefined)
    throw new StoreError('USAGE', `the running release has no --${unknown}: run "holdfast upgrade --roll" first`)
  const lasting = Object.keys(own.places).filter((name) => isWay(name) || (isSaved(name) && name in options))
  if (lasting.length > 0 && asked.some(isSaved)) {
    const places = lasting.map((name) => own.places[name]).join(', ')
    warn(`the unit gives ${places}, which can undo these options at the next start: see /etc/holdfast/server.env`)
  }
  const { join: _, ...others } = own.byName
  const byName = { ...(asked.some(isWay) ? { ...others, init: 'off' } : own.byName), ...options }
  const places = { ...own.places, ...Object.fromEntries(asked.map((name) => [name, `--${name}`])) }
  return {
    ...start,
    values: { ...own, byName, places },
    warn,
    ready: (json, text) => {
      start.ready(json, text)
      report({ kind: 'ready', json, text })
    },
  }
}
