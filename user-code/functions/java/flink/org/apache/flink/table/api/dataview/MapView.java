package org.apache.flink.table.api.dataview;

import java.util.HashMap;
import java.util.Iterator;
import java.util.Map;

/** A map in an accumulator. It is stored whole, like any other field. */
public class MapView<K, V> {
    private Map<K, V> map = new HashMap<>();

    public Map<K, V> getMap() {
        return map;
    }

    public void setMap(Map<K, V> map) {
        this.map = map;
    }

    public V get(K key) {
        return map.get(key);
    }

    public void put(K key, V value) {
        map.put(key, value);
    }

    public void putAll(Map<K, V> entries) {
        map.putAll(entries);
    }

    public void remove(K key) {
        map.remove(key);
    }

    public boolean contains(K key) {
        return map.containsKey(key);
    }

    public Iterable<Map.Entry<K, V>> entries() {
        return map.entrySet();
    }

    public Iterable<K> keys() {
        return map.keySet();
    }

    public Iterable<V> values() {
        return map.values();
    }

    public Iterator<Map.Entry<K, V>> iterator() {
        return entries().iterator();
    }

    public boolean isEmpty() {
        return map.isEmpty();
    }

    public void clear() {
        map.clear();
    }
}
