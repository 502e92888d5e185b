// A collaborative rich-text editor as applications typically build it: Tiptap with the Hocuspocus provider.
//
// The URL fragment selects the document: #url=ws://127.0.0.1:7080/hocuspocus/my-room&name=letter&token=…

import { HocuspocusProvider } from '@hocuspocus/provider'
import { Editor } from '@tiptap/core'
import Collaboration from '@tiptap/extension-collaboration'
import Image from '@tiptap/extension-image'
import StarterKit from '@tiptap/starter-kit'

const { url, name, token } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)))
const show = (id, text) => { document.getElementById(id).textContent = text }

const provider = new HocuspocusProvider({ url, name, token })

provider.on('stateless', ({ payload }) => {
  const { type, reason } = JSON.parse(payload)
  if (type === 'conclave.left_out') show('refusal', `Not saved: ${reason}`)
})

const showSaved = () => show('saved', provider.isSynced && !provider.hasUnsyncedChanges ? 'Saved' : 'Saving …')
provider.on('synced', showSaved)
provider.on('unsyncedChanges', showSaved)

new Editor({
  element: document.getElementById('editor'),
  extensions: [
    // The Collaboration extension provides its own undo.
    StarterKit.configure({ undoRedo: false }),
    Image.configure({ allowBase64: true }),
    Collaboration.configure({ document: provider.document })
  ]
})
