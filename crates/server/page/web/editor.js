// The editor: CodeMirror on a Yjs text, and y-websocket as it comes from npm.

import { defaultKeymap } from '@codemirror/commands'
import { EditorState } from '@codemirror/state'
import { drawSelection, EditorView, keymap, placeholder } from '@codemirror/view'
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next'
import { readAuthMessage } from 'y-protocols/auth'
import { messageAuth, WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'

/** The document's one root type. */
const ROOT = 'text'

const LOOKS = EditorView.theme({
  '&': { flex: '1', minWidth: '0', fontSize: '1.0625rem', color: 'var(--text)' },
  '&.cm-focused': { outline: 'none' },
  // Names at the cursors of others have room between the lines.
  '.cm-scroller': { fontFamily: 'inherit', lineHeight: '1.85' },
  '.cm-content': { padding: '.5rem 0', caretColor: 'var(--text)' },
  '.cm-line': { padding: '0 2px' },
  '.cm-placeholder': { color: 'var(--faint)' },
  '.cm-cursor': { borderLeftColor: 'var(--text)', borderLeftWidth: '2px' },
  '&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground': {
    background: 'var(--selection)'
  },
  '& .cm-ySelectionInfo': {
    opacity: '1',
    fontFamily: 'inherit',
    fontSize: '.6875rem',
    fontWeight: '600',
    lineHeight: '.8125rem',
    top: '-.75rem',
    padding: '0 .3rem',
    borderRadius: '3px 3px 3px 0',
    whiteSpace: 'nowrap'
  },
  '.cm-ySelectionCaretDot': { display: 'none' }
})

/** Opens a document of a room in an element. Calls `refused` with the reason when the gateway does not save an edit. */
export function open({ room, document, token }, parent, refused) {
  const doc = new Y.Doc()
  const text = doc.getText(ROOT)
  const provider = new WebsocketProvider(`${location.origin.replace(/^http/, 'ws')}/yjs/${room}`, document, doc, {
    // Keeps the token out of addresses.
    protocols: ['conclave', `bearer.${token}`],
    // Windows of one browser would tell each other past the server.
    disableBc: true,
    connect: false
  })
  // The provider's own handler only prints the reason to the console.
  provider.messageHandlers[messageAuth] = (_encoder, decoder) =>
    readAuthMessage(decoder, doc, (_doc, reason) => refused(reason))
  // In a document CodeMirror writes its styles into elements, which the page's policy forbids; in a shadow it adopts them.
  const root = parent.attachShadow({ mode: 'open' })
  const view = new EditorView({
    parent: root,
    root,
    state: EditorState.create({
      doc: text.toString(),
      extensions: [
        keymap.of([...yUndoManagerKeymap, ...defaultKeymap]),
        drawSelection(),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': `The document ${document}`, spellcheck: 'false' }),
        placeholder('Write here, and see it in the other window.'),
        yCollab(text, provider.awareness),
        LOOKS
      ]
    })
  })
  return { doc, provider, view, isOurs: (origin) => origin !== provider }
}
