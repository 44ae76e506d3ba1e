/** The real `Control`, with short names for the questions that tests ask the current leader's controllers. */

import { awaitedDisks } from '../../../src/meta/rpc/admin/cluster-calls.ts'
import type { Caller } from '../../../src/meta/rpc/callers.ts'
import { Control } from '../../../src/meta/control/control.ts'
import type { Totals } from '../../../src/meta/control/status/metrics.ts'
import { checkChunks, checkObjects } from '../../../src/meta/control/verify/fsck.ts'
import { listIncidents } from '../../../src/meta/control/incidents/list.ts'
import type { NodeActionRequest } from '../../../src/meta/control/placement/node-actions.ts'
import type { AskedChunk } from '../../../src/meta/control/status/repair-status.ts'
import type { ScrubAction } from '../../../src/meta/control/verify/scrub-control.ts'
import { storageVersions } from '../../../src/meta/rpc/admin/status.ts'
import { fsckParts } from '../../../src/meta/rpc/admin/maintenance-calls.ts'
import type { holdfast } from '../../../src/wire/messages.ts'

export class TestControl extends Control {
  async ready() {
    await this.loadedLeader()
  }

  place(request: holdfast.v1.PlaceRequest.$Properties) {
    return this.leader().place(request)
  }

  async reportReplica({ chunk, disk, code }: { chunk: number; disk: number; code?: string }) {
    this.leader().reported(chunk, disk, code ?? '')
  }

  async status() {
    return (await this.loadedLeader()).status.run()
  }

  scrubStatus() {
    return this.leader().scrub.status()
  }

  directScrub(action: ScrubAction, node: string) {
    return this.leader().scrub.run(action, node)
  }

  async repairStatus() {
    return (await this.loadedLeader()).repairReport.details()
  }

  async heldByPause(all: boolean) {
    return (await this.loadedLeader()).repairReport.heldByPause(all)
  }

  whyChunk(chunk: number, record: AskedChunk) {
    return this.leader().repairReport.whyChunk(chunk, record)
  }

  async directNode(direction: NodeActionRequest) {
    return (await this.loadedLeader()).nodeAdmin.run(direction)
  }

  async balanceStatus(tolerance = 0) {
    return this.leader().balance.status(tolerance)
  }

  async checkChunks(from: number, deep: boolean, caller?: Caller) {
    return checkChunks(fsckParts(await this.loadedLeader(), caller), from, deep)
  }

  async checkObjects(place: holdfast.v1.FsckPlace, caller?: Caller) {
    return checkObjects(fsckParts(await this.loadedLeader(), caller), place)
  }

  async incidents(request: holdfast.v1.IncidentsRequest) {
    return listIncidents((await this.loadedLeader()).context, request)
  }

  samples(totals: Totals) {
    return this.current?.samples(totals) ?? []
  }

  waited(waitedMs: number) {
    this.leader().incidents.waited(waitedMs)
  }

  storageVersions() {
    return storageVersions(this.current)
  }

  openLeases() {
    return this.leader().leases.openCount
  }

  heldBack() {
    return this.leader().reconcile.strays.heldBack
  }

  awaited() {
    return awaitedDisks(this.leader())
  }
}
