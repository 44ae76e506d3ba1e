/** Every route of the console, with the permission that it needs. The server answers no other request. */

import { json } from '../answers.ts'
import { operationRoutes } from '../operations/table.ts'
import { callbackPath } from '../protocol.ts'
import {
  addGroup,
  addKey,
  addOwnKey,
  addUser,
  changeGroup,
  putPolicy,
  revokeOwnKey,
  setGrant,
  showAccess,
  showGroup,
  switchOwnKey,
} from './access.ts'
import { activateNode, drainNode, feed, maintainNode, previewNode, setQuota, showHistory } from './cluster.ts'
import {
  drillReport,
  drillReportPage,
  previewLiveDrill,
  showDrill,
  showLiveDrills,
  startDrill,
  startLiveDrill,
  stopDrill,
  stopLiveDrill,
} from './drills.ts'
import { withClient } from './new-key.ts'
import { objectRoutes } from './object-table.ts'
import { calling, type Route } from './route.ts'
import { beginSingleSignOn, finishSingleSignOn, logIn, logOut, pageFile, showSession } from './session.ts'
import {
  cloneVolume,
  createVolume,
  deleteVolume,
  listVolumes,
  resizeVolume,
  rollBackVolume,
  scheduleVolume,
  snapshotVolume,
} from './volumes.ts'

export const routes: readonly Route[] = [
  { method: 'GET', path: '/', permission: 'open', public: true, answer: pageFile },
  { method: 'GET', path: '/console.js', permission: 'open', public: true, answer: pageFile },
  { method: 'GET', path: '/console.css', permission: 'open', public: true, answer: pageFile },
  { method: 'GET', path: '/api/session', permission: 'open', public: true, answer: showSession },
  { method: 'POST', path: '/api/login', permission: 'open', public: true, answer: logIn },
  { method: 'POST', path: '/api/logout', permission: 'open', public: true, answer: logOut },
  { method: 'POST', path: '/api/oidc/begin', permission: 'open', public: true, answer: beginSingleSignOn },
  { method: 'GET', path: callbackPath, permission: 'open', public: true, answer: pageFile },
  { method: 'POST', path: '/api/oidc/finish', permission: 'open', public: true, answer: finishSingleSignOn },

  {
    method: 'GET',
    path: '/api/state',
    permission: 'holdfast:Monitor',
    public: true,
    answer: ({ caller }) => json(caller.watcher().state),
  },
  { method: 'GET', path: '/api/feed', permission: 'holdfast:Monitor', public: true, answer: feed },
  { method: 'GET', path: '/api/history', permission: 'holdfast:Monitor', public: true, answer: calling(showHistory) },
  {
    method: 'GET',
    path: '/api/chunk',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling((store, input, limits) => store.chunks.why(input.text('id'), limits)),
  },
  {
    method: 'GET',
    path: '/api/incidents',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ admin }, input, limits) => admin.incidents.list({ ...limits, before: input.integer('before') })),
  },
  {
    method: 'GET',
    path: '/api/incident',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ admin }, input, limits) => admin.incidents.get(input.integer('id'), limits)),
  },

  ...objectRoutes,
  { method: 'GET', path: '/api/volumes', permission: 's3:ListBucket', public: true, answer: calling(listVolumes) },
  { method: 'POST', path: '/api/volume/delete', permission: 's3:DeleteObject', answer: calling(deleteVolume) },
  { method: 'POST', path: '/api/volume/resize', permission: 's3:PutObject', answer: calling(resizeVolume) },
  { method: 'POST', path: '/api/volume/create', permission: 's3:PutObject', answer: calling(createVolume) },
  { method: 'POST', path: '/api/volume/snapshot', permission: 's3:PutObject', answer: calling(snapshotVolume) },
  { method: 'POST', path: '/api/volume/clone', permission: 's3:PutObject', answer: calling(cloneVolume) },
  { method: 'POST', path: '/api/volume/rollback', permission: 's3:DeleteObject', answer: calling(rollBackVolume) },
  { method: 'POST', path: '/api/volume/schedule', permission: 's3:PutObject', answer: calling(scheduleVolume) },
  {
    method: 'GET',
    path: '/api/erasure',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ erasure }, input, limits) => erasure.status(input.text('bucket'), limits)),
  },
  {
    method: 'GET',
    path: '/api/defaults',
    permission: 'holdfast:Monitor',
    answer: calling(({ admin }, _input, limits) => admin.defaults.get(limits)),
  },
  {
    method: 'POST',
    path: '/api/defaults/erasure',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ admin }, input, limits) => {
      const scheme = input.text('scheme').trim()
      return admin.defaults.set({ erasure: scheme === 'off' ? null : scheme }, limits)
    }),
  },

  {
    method: 'GET',
    path: '/api/quotas',
    permission: 'holdfast:Quotas',
    answer: calling(({ admin }, _input, limits) => admin.quotas.list(limits)),
  },
  {
    method: 'GET',
    path: '/api/refusals',
    permission: 'holdfast:ReadAccess',
    answer: calling(({ usage }, _input, limits) => usage.refusals(limits)),
  },
  {
    method: 'GET',
    path: '/api/background-tasks',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(({ admin }, _input, limits) => admin.tasks(limits)),
  },
  { method: 'POST', path: '/api/quota', permission: 'holdfast:Quotas', answer: calling(setQuota) },
  { method: 'GET', path: '/api/node/impact', permission: 'holdfast:Operate', answer: calling(previewNode) },
  { method: 'POST', path: '/api/node/maintenance', permission: 'holdfast:Operate', answer: calling(maintainNode) },
  { method: 'POST', path: '/api/node/drain', permission: 'holdfast:Operate', answer: calling(drainNode) },
  { method: 'POST', path: '/api/node/activate', permission: 'holdfast:Operate', answer: calling(activateNode) },
  ...operationRoutes,

  {
    method: 'GET',
    path: '/api/own-keys',
    permission: 'authenticated',
    answer: calling(({ access }, _input, limits) => access.keys.listOwn(limits)),
  },
  { method: 'POST', path: '/api/own-key/add', permission: 'authenticated', answer: withClient(addOwnKey) },
  { method: 'POST', path: '/api/own-key/revoke', permission: 'authenticated', answer: calling(revokeOwnKey) },
  { method: 'POST', path: '/api/own-key/state', permission: 'authenticated', answer: calling(switchOwnKey) },

  { method: 'GET', path: '/api/access', permission: 'holdfast:ReadAccess', answer: calling(showAccess) },
  {
    method: 'GET',
    path: '/api/policy',
    permission: 'holdfast:ReadAccess',
    answer: calling(async ({ access }, input, limits) => ({
      document: await access.policies.get(input.text('policy'), limits),
    })),
  },
  { method: 'POST', path: '/api/user/add', permission: 'holdfast:ManageAccess', answer: withClient(addUser) },
  {
    method: 'POST',
    path: '/api/user/remove',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) => access.users.remove(input.text('user'), limits)),
  },
  { method: 'POST', path: '/api/key/add', permission: 'holdfast:ManageAccess', answer: withClient(addKey) },
  {
    method: 'POST',
    path: '/api/key/revoke',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) => access.keys.revoke(input.text('accessKeyId'), limits)),
  },
  {
    method: 'POST',
    path: '/api/policy/put',
    permission: 'holdfast:ManageAccess',
    answer: calling(putPolicy),
  },
  {
    method: 'POST',
    path: '/api/policy/remove',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) => access.policies.remove(input.text('policy'), limits)),
  },
  {
    method: 'POST',
    path: '/api/policy/attach',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) =>
      access.policies.attach(input.text('policy'), input.text('user'), limits),
    ),
  },
  {
    method: 'POST',
    path: '/api/policy/detach',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) =>
      access.policies.detach(input.text('policy'), input.text('user'), limits),
    ),
  },
  { method: 'POST', path: '/api/grant', permission: 'holdfast:ManageAccess', answer: calling(setGrant) },
  {
    method: 'GET',
    path: '/api/groups',
    permission: 'holdfast:ReadAccess',
    answer: calling(({ access }, _input, limits) => access.groups.list(limits)),
  },
  {
    method: 'GET',
    path: '/api/group',
    permission: 'holdfast:ReadAccess',
    answer: calling(showGroup),
  },
  { method: 'POST', path: '/api/group/add', permission: 'holdfast:ManageAccess', answer: calling(addGroup) },
  { method: 'POST', path: '/api/group/change', permission: 'holdfast:ManageAccess', answer: calling(changeGroup) },
  {
    method: 'POST',
    path: '/api/group/remove',
    permission: 'holdfast:ManageAccess',
    answer: calling(({ access }, input, limits) => access.groups.remove(input.text('group'), limits)),
  },

  { method: 'GET', path: '/api/drill', permission: 'holdfast:Monitor', public: true, answer: showDrill },
  { method: 'GET', path: '/api/drill/report', permission: 'holdfast:Monitor', public: true, answer: drillReport },
  {
    method: 'GET',
    path: '/api/drill/report.html',
    permission: 'holdfast:Monitor',
    public: true,
    answer: drillReportPage,
  },
  {
    method: 'GET',
    path: '/api/drill/live',
    permission: 'holdfast:Monitor',
    public: true,
    answer: calling(showLiveDrills),
  },
  { method: 'GET', path: '/api/drill/live/targets', permission: 'holdfast:Operate', answer: calling(previewLiveDrill) },
  { method: 'POST', path: '/api/drill/live', permission: 'holdfast:Operate', answer: startLiveDrill },
  { method: 'POST', path: '/api/drill/live/stop', permission: 'holdfast:Operate', answer: stopLiveDrill },
  // A drill starts processes on the console's machine, so it takes the right that only an administrator has.
  { method: 'POST', path: '/api/drill', permission: 'holdfast:ManageAccess', public: true, answer: startDrill },
  { method: 'POST', path: '/api/drill/stop', permission: 'holdfast:ManageAccess', public: true, answer: stopDrill },
]
