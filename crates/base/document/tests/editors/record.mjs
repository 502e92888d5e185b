// Prints recorded.jsonl: edits that real editors make without a browser, each with its update and with the tree that
// Yjs reads afterwards. Every edit changes the document. To record again, run a copy of this file in a folder with:
//
//   npm install yjs@13.6.33 y-protocols @tiptap/{core,pm,starter-kit}@3.35.4 @tiptap/y-tiptap@3.3.3 slate@0.148.0 \
//     @slate-yjs/core@1.0.2 lexical@0.54.0 @lexical/{headless,link,list,rich-text,yjs}@0.54.0 --legacy-peer-deps
import { createHeadlessEditor } from '@lexical/headless'
import { $createLinkNode, LinkNode } from '@lexical/link'
import { $createListItemNode, $createListNode, ListItemNode, ListNode } from '@lexical/list'
import { createBinding, syncLexicalUpdateToYjs } from '@lexical/yjs'
import { withYjs, YjsEditor } from '@slate-yjs/core'
import { getSchema } from '@tiptap/core'
import { Transform } from '@tiptap/pm/transform'
import StarterKit from '@tiptap/starter-kit'
import { updateYFragment } from '@tiptap/y-tiptap'
import { $createLineBreakNode, $createParagraphNode, $createTextNode, $getRoot } from 'lexical'
import { createEditor, Transforms } from 'slate'
import * as Y from 'yjs'

const withAttributes = (node, attributes) => (Object.keys(attributes).length ? { ...node, attributes } : node)
const entries = (object) => Object.fromEntries(Object.entries(object).map(([key, value]) => [key, tree(value)]))

/** Returns a value in the form of the tree view, by the readers of Yjs alone. */
function tree(value) {
  if (value instanceof Y.Text) {
    const delta = []
    for (const run of value.toDelta()) {
      const last = delta.at(-1)
      const continues = typeof last?.insert === 'string' && typeof run.insert === 'string'
      if (continues && JSON.stringify(last.attributes) === JSON.stringify(run.attributes)) last.insert += run.insert
      else delta.push({ ...run, insert: tree(run.insert) })
    }
    return withAttributes({ $type: value instanceof Y.XmlText ? 'XmlText' : 'Text', delta }, entries(value.getAttributes()))
  }
  if (value instanceof Y.XmlElement) {
    const element = { $type: 'XmlElement', name: value.nodeName, children: value.toArray().map(tree) }
    return withAttributes(element, entries(value.getAttributes()))
  }
  if (value instanceof Y.XmlFragment) return { $type: 'XmlFragment', children: value.toArray().map(tree) }
  if (value instanceof Y.Map) return entries(Object.fromEntries(value.entries()))
  if (value instanceof Y.Array) return value.toArray().map(tree)
  if (value instanceof Y.Doc) return { guid: value.guid }
  return value === undefined ? null : value
}

/** Updates do not name the class of a root type, so one that holds only blocks reads as a fragment. */
function rootTree(root) {
  const { delta, ...node } = tree(root)
  return root instanceof Y.XmlText ? { ...node, $type: 'XmlFragment', children: delta.map((run) => run.insert) } : tree(root)
}

function record(editor, edits) {
  const doc = new Y.Doc()
  doc.clientID = 1
  let updates = []
  doc.on('update', (update) => updates.push(update))
  for (const [edit, make] of Object.entries(edits(doc))) {
    make()
    const update = Buffer.from(Y.mergeUpdates(updates)).toString('base64')
    const roots = Object.fromEntries([...doc.share].map(([name, root]) => [name, rootTree(root)]))
    console.log(JSON.stringify({ editor, edit, update, tree: roots }))
    updates = []
  }
}

record('tiptap', (doc) => {
  const schema = getSchema([StarterKit])
  const link = (href) => schema.mark('link', { href })
  const paragraph = (...content) => schema.node('paragraph', null, content)
  let content = schema.node('doc', null, [
    schema.node('heading', { level: 1 }, schema.text('a < b & c')),
    paragraph(schema.text('terms', [link('/a?b="c"')]), schema.node('hardBreak'), schema.text('🌍', [schema.mark('bold')])),
    schema.node('bulletList', null, schema.node('listItem', null, paragraph(schema.text('milk')))),
  ])
  const edit = (change) => () => {
    content = change(new Transform(content)).doc
    doc.transact(() => updateYFragment(doc, doc.getXmlFragment('default'), content, { mapping: new Map(), isOMark: new Map() }))
  }
  return {
    write: edit((steps) => steps),
    'change a level': edit((steps) => steps.setNodeAttribute(0, 'level', 2)),
    'change a link': edit((steps) => steps.addMark(12, 17, link('/b'))),
    'add a mark': edit((steps) => steps.addMark(13, 15, schema.mark('italic'))),
    type: edit((steps) => steps.insert(1, schema.text('If '))),
    'delete a block': edit((steps) => steps.delete(0, content.firstChild.nodeSize)),
  }
})

record('slate', (doc) => {
  const editor = withYjs(createEditor(), doc.get('content', Y.XmlText))
  editor.isInline = (node) => node.type === 'link'
  YjsEditor.connect(editor)
  const edit = (change) => () => {
    change()
    YjsEditor.flushLocalChanges(editor)
  }
  const link = { type: 'link', url: '/a', children: [{ text: 'now' }] }
  const task = { type: 'task', checked: false, children: [{ text: 'Pay ', color: 'red' }, link, { text: '' }] }
  const blocks = [{ children: [{ text: 'Room 12' }] }, { children: [{ text: '30 guests' }] }, { type: 'list', children: [task] }]
  return {
    write: edit(() => Transforms.insertNodes(editor, blocks, { at: [0] })),
    'tick a box': edit(() => Transforms.setNodes(editor, { checked: true }, { at: [2, 0] })),
    'change a link': edit(() => Transforms.setNodes(editor, { url: '/b' }, { at: [2, 0, 1] })),
    'change a colour': edit(() => Transforms.setNodes(editor, { color: 'blue' }, { at: [2, 0, 0] })),
    'change the type of a value': edit(() => Transforms.setNodes(editor, { checked: 'true' }, { at: [2, 0] })),
    'join two blocks': edit(() => Transforms.mergeNodes(editor, { at: [1] })),
    'delete a nested block': edit(() => Transforms.removeNodes(editor, { at: [1, 0] })),
  }
})

record('lexical', (doc) => {
  const onError = (error) => {
    throw error
  }
  const editor = createHeadlessEditor({ nodes: [LinkNode, ListNode, ListItemNode], onError })
  const provider = { awareness: { getLocalState: () => null, getStates: () => new Map() } }
  const binding = createBinding(editor, provider, 'main', doc, new Map([['main', doc]]))
  editor.registerUpdateListener(({ prevEditorState, editorState, dirtyElements, dirtyLeaves, normalizedNodes, tags }) =>
    syncLexicalUpdateToYjs(binding, provider, prevEditorState, editorState, dirtyElements, dirtyLeaves, normalizedNodes, tags),
  )
  const edit = (change) => () => editor.update(() => change($getRoot()), { discrete: true })
  const paragraph = (...nodes) => $createParagraphNode().append(...nodes)
  return {
    write: edit((root) =>
      root.append(
        paragraph($createTextNode('Room 12'), $createLineBreakNode()),
        paragraph($createLinkNode('/a').append($createTextNode('30 guests'))),
        $createListNode('check').append($createListItemNode(false).append($createTextNode('Pay'))),
      ),
    ),
    'tick a box': edit((root) => root.getLastChild().getFirstChild().setChecked(true)),
    'change a link': edit((root) => root.getChildAtIndex(1).getFirstChild().setURL('/b')),
    'add a mark': edit((root) => root.getFirstDescendant().setFormat('bold')),
    'set the direction': edit((root) => root.setDirection('rtl')),
    'delete a link': edit((root) => root.getChildAtIndex(1).getFirstChild().remove()),
  }
})

// Quill needs a browser. Its binding passes each of Quill's deltas to `applyDelta`.
record('quill', (doc) => {
  const edit = (...delta) => () => doc.getText('quill').applyDelta(delta)
  return {
    write: edit(
      { insert: 'See', attributes: { link: '/a' } },
      { insert: { image: 'a.png' }, attributes: { width: '10' } },
      { insert: '🌍 is 100' },
      { insert: '\n', attributes: { header: 1 } },
    ),
    type: edit({ retain: 10 }, { delete: 3 }, { insert: '250' }),
    'change a link': edit({ retain: 3, attributes: { link: '/b' } }),
    'type and add a mark': edit({ insert: 'Oh ' }, { retain: 7 }, { retain: 5, attributes: { bold: true } }),
    'delete a picture': edit({ retain: 6 }, { delete: 1 }),
    'add the same mark at the same time': () => {
      const other = new Y.Doc()
      other.clientID = 2
      Y.applyUpdate(other, Y.encodeStateAsUpdate(doc))
      other.getText('quill').format(1, 4, { italic: true })
      doc.getText('quill').format(0, 3, { italic: true })
      Y.applyUpdate(doc, Y.encodeStateAsUpdate(other))
    },
  }
})

record('yjs', (doc) => {
  const [board, pages] = [doc.getMap('board'), doc.getArray('pages')]
  const page = (guid) => new Y.Doc({ guid, autoLoad: true })
  return {
    write: () => {
      board.set('note', new Y.Text('in a map'))
      board.set('cover', page('cover'))
      pages.push([page('one'), 7, new Y.XmlElement('rule'), page('two')])
    },
    'format a nested text': () => board.get('note').format(0, 2, { bold: true }),
    'embed a map': () => board.get('note').insertEmbed(2, new Y.Map([['done', false]])),
    'change the embedded map': () => board.get('note').toDelta()[1].insert.set('done', true),
    'replace a subdocument': () => board.set('cover', page('other')),
    'delete a subdocument and a value': () => pages.delete(0, 2),
  }
})
