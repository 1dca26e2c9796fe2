// The texts of the diagram and of its parts' details, in English and Italian.

import { addWords } from "/dashboard/i18n.js";

addWords({
  diagram: ["System diagram", "Schema del sistema"],
  "diagram.requests": ["requests", "richieste"],
  "diagram.messages": ["messages", "messaggi"],
  "diagram.failing": ["slow or failing", "lento o con errori"],
  "diagram.cut": ["interrupted", "interrotto"],
  "group.gateway": ["Gateways", "Gateway"],
  "group.kvfront": ["KV coordinators", "Coordinatori KV"],
  "group.kvstore": ["KV nodes", "Nodi KV"],
  "group.etcd": ["etcd members", "Membri di etcd"],
  "group.changing": ["KV nodes: {phase} {share}", "Nodi KV: {phase} {share}"],

  "rate.requests": ["{rate} req/s", "{rate} rich./s"],
  "rate.orders": ["{rate} orders/s", "{rate} ordini/s"],
  "rate.messages": ["{rate} msg/s", "{rate} mess./s"],
  "rate.operations": ["{rate} ops/s", "{rate} op./s"],
  "rate.commits": ["{rate} commits/s", "{rate} commit/s"],

  "part.healthy": ["healthy", "integro"],
  "part.unhealthy": ["unhealthy", "guasto"],
  "part.slow": ["slow", "lento"],
  "part.slow.disk": ["slow disk", "disco lento"],
  "part.dataLost": ["data lost", "dati persi"],
  "part.ejected": ["out of rotation", "fuori rotazione"],
  "part.silent": ["no response", "non risponde"],
  "part.errors": ["{share} fail", "{share} errori"],
  "part.unknown": ["unknown", "ignoto"],
  "part.gone": ["no longer listed", "non più elencato"],
  "part.outsideRing": ["not in the ring", "fuori dall’anello"],
  "part.pending": ["{count} pending", "{count} in attesa"],
  "part.busy": ["{busy} of {all} busy", "{busy} su {all} occupati"],
  "part.lost": ["{count} lost", "persi: {count}"],
  "part.noDrones": ["none registered", "nessuno registrato"],
  "part.records": ["{count} records", "{count} record"],
  "part.none": ["Select a part", "Seleziona un componente"],
  "part.details": ["Details of the selected part", "Dettagli del componente selezionato"],
  "part.noFaults": ["No faults can be injected here.", "Qui non si possono iniettare guasti."],
  "part.faultsOff": ["Fault injection needs CHAOS=1.", "L’iniezione di guasti richiede CHAOS=1."],

  "about.none": [
    "A box is green if requests through it succeed, filled if it is at fault, and dashed if its requests fail because of another. Boxes show mean times, and edges round trips. Select a box for its details, or to inject a fault.",
    "Un riquadro è verde se le richieste che lo attraversano riescono, pieno se è in avaria, tratteggiato se le sue richieste falliscono a causa di un altro. I riquadri mostrano i tempi medi, gli archi quelli di andata e ritorno. Seleziona un riquadro per i dettagli, o per iniettare un guasto.",
  ],
  "about.lb": [
    "The load balancer spreads requests over the healthy gateways. Its box counts only orders, including those that fail.",
    "Il bilanciatore distribuisce le richieste tra i gateway integri. Il suo riquadro conta solo gli ordini, anche quelli falliti.",
  ],
  "about.gateway": [
    "A stateless server of the REST API and of this page. Its health is as lb sees it.",
    "Un server senza stato dell’API REST e di questa pagina. La sua salute è quella vista da lb.",
  ],
  "about.bus": [
    "The message bus only reduces latency: the KV is the source of truth.",
    "Il bus dei messaggi riduce solo la latenza: la fonte di verità è il KV.",
  ],
  "about.dispatcher": [
    "Assigns orders to drones, by compare-and-swap in the KV.",
    "Assegna gli ordini ai droni, con compare-and-swap nel KV.",
  ],
  "about.drones": ["The fleet reports its positions to the KV and the bus.", "La flotta comunica le sue posizioni al KV e al bus."],
  "about.kvfront": [
    "A stateless coordinator of the KV. Clients fail over to the next one.",
    "Un coordinatore senza stato del KV. I client passano al successivo in caso di guasto.",
  ],
  "about.kvstore": [
    "Stores replicas, and hints for nodes that are down. Its state is as kvfront sees it.",
    "Conserva repliche, e hint per i nodi fermi. Il suo stato è quello visto da kvfront.",
  ],
  "about.etcd": ["A member of etcd, which replicates all keys with Raft.", "Un membro di etcd, che replica tutte le chiavi con Raft."],

  "compose.actions": ["Fault to inject", "Guasto da iniettare"],
  "compose.paste": ["Paste in the folder of compose.yml:", "Incolla nella cartella di compose.yml:"],
  "compose.copy": ["Copy", "Copia"],
  "compose.copied": ["The command is copied.", "Il comando è stato copiato."],
  "compose.selected": ["The command is selected: press Ctrl-C.", "Il comando è selezionato: premi Ctrl-C."],

  "effect.stop": ["Shuts it down: connections are refused", "Lo arresta: le connessioni vengono rifiutate"],
  "effect.start": ["Restarts it, or ends any other fault", "Lo riavvia, o termina ogni altro guasto"],
  "effect.pause": ["Freezes it: requests time out", "Lo blocca: le richieste vanno in timeout"],
  "effect.isolate": ["Partitions it from the network while it keeps running", "Lo separa dalla rete mentre resta in funzione"],
  "effect.slow": ["Delays its traffic by 150 ms each way", "Ritarda il suo traffico di 150 ms per direzione"],
  "effect.wipe": ["Deletes its data; stop it first", "Cancella i suoi dati; prima va fermato"],
  "effect.join": ["Adds it to the ring", "Lo aggiunge all’anello"],
  "effect.leave": ["Removes it from the ring", "Lo toglie dall’anello"],
});
