// The page of a folder uploads, renames, deletes and creates folders with this script.
// Requests name the origin, because `fetch` refuses a path on a page whose URL has a password.

/** @typedef {{ readonly path: string, readonly file: File }} Upload */

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id))
const panel = byId('uploads')
const summary = byId('summary')
const problems = byId('problems')
const bar = /** @type {HTMLProgressElement} */ (byId('bar'))
const chooser = /** @type {HTMLInputElement} */ (byId('files'))

/** @type {Upload[]} */
const waiting = []
let stored = 0
let all = 0
let isBusy = false

for (const time of document.querySelectorAll('time'))
  time.textContent = new Date(time.dateTime).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' })

byId('origin').textContent = location.origin
void showHealth()

/** Says whether all files have all their replicas. */
async function showHealth() {
  const answer = await fetch(`${location.origin}/?cluster`).catch(() => null)
  const { nodes = [], isWhole, lost } = answer?.ok ? await answer.json() : {}
  const health = byId('health')
  const up = `${nodes.length} storage ${nodes.length === 1 ? 'node' : 'nodes'}`
  if (nodes.length === 0) health.textContent = 'The storage nodes do not answer'
  else if (lost.count > 0) health.textContent = `Lost files: ${lost.count}. "npx troupe files status" names them`
  else if (isWhole) health.textContent = `Each file has all its replicas, on ${up}`
  else health.textContent = `Some replicas may be missing, on ${up}`
  health.classList.toggle('damaged', !isWhole)
  health.hidden = false
  if (!isWhole) setTimeout(showHealth, 3_000)
}

const dialog = /** @type {HTMLDialogElement} */ (byId('change'))
const newName = /** @type {HTMLInputElement} */ (byId('name'))
const confirmation = /** @type {HTMLButtonElement} */ (byId('confirm'))

byId('cancel').addEventListener('click', () => dialog.close())
document.querySelector('tbody')?.addEventListener('click', ({ target }) => {
  if (!(target instanceof HTMLButtonElement)) return
  const link = /** @type {HTMLAnchorElement} */ (target.closest('tr')?.querySelector('a'))
  const isMove = target.value === 'MOVE'
  const contents = !isMove && link.pathname.endsWith('/') ? ' with all that is in it' : ''
  newName.value = decodeURIComponent(link.pathname.split('/').filter(Boolean).pop() ?? '')
  confirmation.textContent = target.textContent
  ask(`${target.textContent} “${link.textContent}”${contents}${isMove ? ' to:' : '?'}`, target.value, link.pathname)
})
byId('create').addEventListener('click', () => {
  newName.value = ''
  confirmation.textContent = 'Create'
  ask('Name of the new folder:', 'MKCOL', null)
})

/** Opens the dialog for a change. */
function ask(/** @type {string} */ question, /** @type {string} */ method, /** @type {string | null} */ path) {
  byId('question').textContent = question
  byId('refusal').textContent = ''
  newName.hidden = method === 'DELETE'
  byId('form').onsubmit = async (event) => {
    event.preventDefault()
    confirmation.disabled = true
    byId('refusal').textContent = await change(method, path)
    confirmation.disabled = false
  }
  dialog.showModal()
  if (!newName.hidden) newName.select()
}

/** Renames or deletes the entry with that path, or creates a folder. @returns {Promise<string>} the reason of a refusal */
async function change(/** @type {string} */ method, /** @type {string | null} */ path) {
  if (newName.value === '') return 'Enter a name.'
  // The browser would resolve these before the gateway could refuse them.
  if (/^\.\.?$/.test(newName.value)) return 'A name cannot be “.” or “..”.'
  const newPath = location.pathname + encodeURIComponent(newName.value)
  const move = { Destination: newPath, Overwrite: 'F' }
  // A folder may have taken the place of a file since the page was loaded.
  const deletesFile = method === 'DELETE' && !path?.endsWith('/')
  const headers = { Accept: 'application/json', ...(method === 'MOVE' && move), ...(deletesFile && { Depth: '0' }) }
  const answer = await fetch(location.origin + (path ?? newPath), { method, headers }).catch(() => null)
  if (answer?.status === (method === 'MKCOL' ? 405 : 412)) return 'This name already exists.'
  if (deletesFile && answer?.status === 400) return 'This name belongs to a folder now. Reload the page.'
  if (!answer?.ok) return `That failed: ${reasonIn((await answer?.text()) ?? '')}`
  // A folder may disappear with its last entry.
  let folder = new URL(location.pathname, location.origin)
  while (folder.pathname !== '/' && (await fetch(`${folder}?json&limit=1`).catch(() => null))?.status === 404)
    folder = new URL('..', folder)
  if (folder.pathname === location.pathname) location.reload()
  else location.replace(folder)
  return ''
}

chooser.addEventListener('change', () => {
  add([...(chooser.files ?? [])].map((file) => ({ path: file.name, file })))
  chooser.value = ''
})

// The browser would open a file that is dropped anywhere else.
addEventListener('dragover', (event) => {
  event.preventDefault()
  document.body.classList.toggle('dropping', event.dataTransfer?.types.includes('Files') ?? false)
})
addEventListener('dragleave', (event) => {
  if (event.relatedTarget === null) document.body.classList.remove('dropping')
})
addEventListener('drop', async (event) => {
  event.preventDefault()
  document.body.classList.remove('dropping')
  // All at once: the list is empty as soon as this function waits for anything.
  const dropped = [...(event.dataTransfer?.items ?? [])].map((item) => item.webkitGetAsEntry() ?? item.getAsFile())
  // The page reloads after its last upload, so all folders are read before the first one.
  const uploads = []
  for (const item of dropped) {
    if (item instanceof File) uploads.push([{ path: item.name, file: item }])
    else if (item !== null) uploads.push(await uploadsIn(item).catch((error) => skip(item, error.message)))
  }
  add(uploads.flat())
})

byId('close').addEventListener('click', () => location.reload())
addEventListener('beforeunload', (event) => {
  if (isBusy) event.preventDefault()
})

/** @returns {Promise<Upload[]>} the file, or all files of a folder */
async function uploadsIn(/** @type {FileSystemEntry} */ entry) {
  const path = entry.fullPath.slice(1)
  if (entry.isFile) {
    const { file } = /** @type {FileSystemFileEntry} */ (entry)
    return [{ path, file: await new Promise((resolve, reject) => file.call(entry, resolve, reject)) }]
  }
  const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader()
  const found = []
  // Each call returns some of them, and the last one none.
  for (let isFirst = true; ; isFirst = false) {
    /** @type {FileSystemEntry[]} */
    const entries = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))
    if (entries.length === 0) return isFirst ? skip(entry, 'it is an empty folder.') : found
    for (const child of entries) found.push(...(await uploadsIn(child).catch((error) => skip(child, error.message))))
  }
}

/** Lists a dropped entry that is left out. @returns {Upload[]} none */
function skip(/** @type {FileSystemEntry} */ entry, /** @type {string} */ reason) {
  const item = document.createElement('li')
  item.textContent = `${entry.fullPath.slice(1)} was not stored: ${reason}`
  problems.append(item)
  panel.hidden = false
  return []
}

function add(/** @type {Upload[]} */ uploads) {
  waiting.push(...uploads)
  all += uploads.length
  if (!isBusy && waiting.length > 0) void storeAll()
}

async function storeAll() {
  isBusy = true
  panel.hidden = false
  for (let upload = waiting.shift(); upload !== undefined; upload = waiting.shift()) await store(upload, false)
  isBusy = false
  if (problems.childElementCount === 0) location.reload()
  else show(1)
}

/** Replaces a file only if somebody has said so. */
async function store(/** @type {Upload} */ upload, /** @type {boolean} */ isReplacing) {
  show(0)
  const { status, text } = await send(upload, isReplacing)
  if (status === 200 || status === 201) stored++
  else if (status === 412) complain(upload, 'already exists.', 'Replace', true)
  else complain(upload, `was not stored: ${reasonIn(text)}`, 'Try again', isReplacing)
  show(0)
}

/** @returns {Promise<{ status: number, text: string }>} status 0 without a connection */
function send(/** @type {Upload} */ { path, file }, /** @type {boolean} */ isReplacing) {
  return new Promise((resolve) => {
    // Not by fetch, which says nothing of its progress.
    const request = new XMLHttpRequest()
    const name = path.split('/').map(encodeURIComponent).join('/')
    request.open('PUT', `${location.pathname}${name}?parents`)
    request.setRequestHeader('X-OC-Mtime', String(file.lastModified / 1000))
    if (!isReplacing) request.setRequestHeader('If-None-Match', '*')
    request.upload.addEventListener('progress', ({ loaded, total }) => show(loaded / total))
    request.addEventListener('loadend', () => resolve({ status: request.status, text: request.responseText }))
    request.send(file)
  })
}

/** @param {number} part how much of the present file is on its way */
function show(part) {
  summary.textContent = `${stored} of ${all} ${all === 1 ? 'file' : 'files'} stored`
  bar.max = all
  bar.value = Math.min(all, stored + problems.childElementCount + part)
}

function complain(
  /** @type {Upload} */ upload,
  /** @type {string} */ what,
  /** @type {string} */ wayOut,
  /** @type {boolean} */ isReplacing,
) {
  const item = document.createElement('li')
  const name = document.createElement('strong')
  const button = document.createElement('button')
  name.textContent = upload.path
  button.textContent = wayOut
  button.addEventListener('click', async () => {
    item.remove()
    await store(upload, isReplacing)
    if (!isBusy && problems.childElementCount === 0) location.reload()
  })
  item.append(name, ` ${what} `, button)
  problems.append(item)
}

function reasonIn(/** @type {string} */ answer) {
  try {
    const { message, advice } = JSON.parse(answer).error
    return `${message}. ${advice}`
  } catch {
    return 'the server does not answer.'
  }
}
